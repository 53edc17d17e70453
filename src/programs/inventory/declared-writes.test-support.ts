import { onTestFinished, vi } from 'vitest'
import type { KeyValue } from '../../core/contracts/store.ts'
import { CommandStore } from '../../cluster/store/command-store.ts'
import { familyOf, lifetimeOf } from './owners.ts'

/** Until the test ends, compares every put on a built-in engine with the inventory. */
export function auditWrites(): { readonly owners: Set<string>; readonly problems: Set<string> } {
  const audit = { owners: new Set<string>(), problems: new Set<string>() }
  const txn = Reflect.get(CommandStore.prototype, 'txn')
  const spy = vi.spyOn(CommandStore.prototype, 'txn').mockImplementation(function (
    this: CommandStore,
    request,
    options,
  ) {
    for (const each of [...(request.then ?? []), ...(request.else ?? [])]) {
      if (each.op !== 'put') continue
      const lease = typeof each.lease === 'number' ? each.lease : 0
      const problem = problemOf({ ...each, lease, createRevision: 1, modRevision: 1, version: 1 })
      audit.owners.add(familyOf(each.key).owner)
      if (problem !== undefined) audit.problems.add(`${each.key} ${problem}`)
    }
    return txn.call(this, request, options)
  })
  onTestFinished(() => spy.mockRestore())
  return audit
}

function problemOf(kv: KeyValue): string | undefined {
  const { owner, decode } = familyOf(kv.key)
  if (owner === 'user' && kv.key.startsWith('/althing/')) return 'is in no inventory'
  if (kv.lease !== 0 && lifetimeOf(kv) === 'durable') return 'has a lease, but is declared durable'
  try {
    return void decode?.(kv)
  } catch {
    return 'cannot be decoded as declared'
  }
}

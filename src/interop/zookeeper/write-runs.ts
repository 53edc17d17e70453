// A ZooKeeper session's writes must land in order, so each would wait for the one before. Instead, a run of pipelined
// writes goes as one transaction, and costs one commit.
import type { Call, Inbox } from './inbox.ts'

/** ZooKeeper's default for outstanding requests. */
const maxRunLength = 1_000
const maxRunBytes = 512 * 1024
const writes = /^(create|setData|setACL|delete$|multi$)/

/** Returns `first`, with the following writes or syncs that may share its commit. It removes those from the inbox. */
export function takeRun(first: Call, inbox: Inbox, nowMs: number): Call[] {
  const run = [first]
  const kind = kindOf(first)
  for (let bytes = first.bytes; kind !== undefined && run.length < maxRunLength;) {
    const next = inbox.peek()
    if (next === undefined || kindOf(next) !== kind || bytes + next.bytes > maxRunBytes) break
    inbox.take(nowMs)
    run.push(next)
    bytes += next.bytes
  }
  return run
}

function kindOf({ request }: Call): 'write' | 'sync' | undefined {
  if (request?.op === 'sync') return 'sync'
  return writes.test(request?.op ?? '') ? 'write' : undefined
}

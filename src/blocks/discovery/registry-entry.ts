import type { LeaseParts } from '../../core/block/store-parts.ts'
import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { KeyValue, LeaseId, Store } from '../../core/contracts/store.ts'
import { ExclusiveHold } from '../../core/block/exclusive-hold.ts'
import { fenceCompare } from '../../core/block/fencing.ts'
import { releaseQuietly } from '../../core/leases/release-quietly.ts'
import { decodeInstanceEntry, instanceKey } from './instance-entry.ts'
import type { SharedLeases } from './shared-leases.ts'
import { kvsOf, writtenAt } from '../../core/block/key-operations.ts'

export interface RegistryDependencies extends LeaseParts {
  readonly service: string
  readonly id: string
  readonly leases: SharedLeases
  readonly ttlMs: number
  /** Marks this registration's entry, so that it is recognised after a write with an unknown outcome. */
  readonly nonce: string
}

const maxAttempts = 5

/**
 * Creates an instance's registry key on a lease of this process. If the key exists, it is resumed (`formerToken`
 * matches), replaced (it has our nonce, or `takeOver` is set), or else refused with `conflict`.
 */
export async function enterRegistry(
  dependencies: RegistryDependencies,
  value: Uint8Array,
  options: { readonly takeOver: boolean; readonly formerToken: number | undefined },
): Promise<ExclusiveHold> {
  const { store, world, keeper, service, id } = dependencies
  const key = instanceKey(service, id)
  const lease = await dependencies.leases.take(dependencies.ttlMs)
  lease.own({ key, compare: { target: 'value', key, op: '=', value } })
  const holdOf = (token: number): ExclusiveHold => {
    const fence = { key, token }
    lease.own({ key, compare: fenceCompare(fence) })
    return new ExclusiveHold({ store, world, keeper, fence, lease, what: `registration ${service}/${id}` })
  }
  try {
    for (let attempt = 0; attempt < maxAttempts; attempt++) {
      const reply = await store.txn({
        compare: [{ target: 'createRevision', key, op: '=', value: 0 }],
        then: [{ op: 'put', key, value, lease: lease.id }],
        else: [{ op: 'range', key }],
      })
      if (reply.succeeded) return holdOf(reply.revision)
      const [existing] = kvsOf(reply)
      if (existing === undefined) continue
      if (existing.createRevision !== options.formerToken) await removeFormer(dependencies, existing, options)
      else if (await moveToLease(store, existing, lease.id)) return holdOf(existing.createRevision)
    }
    throw idTakenError(dependencies)
  } catch (error) {
    await releaseQuietly(world, lease)
    throw error
  }
}

/** Resumes an entry in place. After an outage all instances re-register, and deletes would show an empty service. */
async function moveToLease(
  store: Store,
  { key, value, modRevision }: KeyValue,
  lease: LeaseId,
): Promise<boolean> {
  const reply = await store.txn({
    compare: [writtenAt(key, modRevision)],
    then: [{ op: 'put', key, value, lease }],
  })
  return reply.succeeded
}

/** Deletes instead of overwriting, so that the new registration gets a larger token and the old one is fenced off. */
async function removeFormer(
  dependencies: RegistryDependencies,
  existing: KeyValue,
  options: { readonly takeOver: boolean },
): Promise<void> {
  const isOwn = decodeInstanceEntry(existing.value)?.nonce === dependencies.nonce
  if (!isOwn && !options.takeOver) throw idTakenError(dependencies)
  await dependencies.store.txn({
    compare: [fenceCompare({ key: existing.key, token: existing.createRevision })],
    then: [{ op: 'delete', key: existing.key }],
  })
}

function idTakenError({ service, id }: RegistryDependencies): AlthingError {
  return refusal(
    'conflict',
    `service "${service}" has an instance "${id}" already; choose another id, or replace it with takeOver`,
    { service, id },
  )
}

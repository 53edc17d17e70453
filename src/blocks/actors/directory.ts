import { prefixRange } from '../../core/base/bytes.ts'
import { jsonBytes, objectFromBytes } from '../../core/base/json-bytes.ts'
import { refusal } from '../../core/contracts/errors.ts'
import type { KeyValue, LeaseId } from '../../core/contracts/store.ts'
import { insist } from '../../core/block/insist.ts'
import { byCreation } from '../../core/block/range-pages.ts'
import { followRange } from '../../core/block/range-follower.ts'
import type { ActorKeys, HostRecord, KindRecord, OwnerRecord } from './actor-keys.ts'
import type { ActorParts } from './actor-parts.ts'

export interface LiveHost extends HostRecord {
  readonly id: string
  readonly lease: LeaseId
}

export interface Owner {
  readonly host: LiveHost
  readonly token: number
}

/** Who hosts what, at one revision. It may be behind: hosts check the token, and the store checks the hosts. */
export interface View {
  /** The oldest first. */
  readonly hosts: readonly LiveHost[]
  /** One entry for each partition. */
  readonly owners: readonly (Owner | undefined)[]
}

const defaultPartitions = 64

/** Tells of each view until the signal fires. Rejects with `conflict` when the kind exists with other settings. */
export async function followViews(
  parts: ActorParts,
  signal: AbortSignal,
  onView: (view: View) => void,
): Promise<void> {
  const { store, world, kind } = parts
  const partitions = await insist(world, signal, () => settlePartitions(parts, signal))
  await followRange({
    store,
    world,
    range: prefixRange(kind.keys.live),
    signal,
    onState: ({ kvs }) => onView(viewOf(kind.keys, partitions, [...kvs.values()])),
  })
}

export function viewOf(keys: ActorKeys, partitions: number, kvs: readonly KeyValue[]): View {
  const hosts = new Map<string | undefined, LiveHost>()
  for (const { key, value, lease } of byCreation(kvs.filter(({ key }) => key.startsWith(keys.hosts)))) {
    const {
      address,
      tlsAddress,
      secret,
      program = '',
      isSealed = true,
      acceptsMonitors,
    } = objectFromBytes<HostRecord>(value) ?? {}
    const id = key.slice(keys.hosts.length)
    if (typeof address === 'string' && typeof secret === 'string')
      hosts.set(id, { id, lease, address, tlsAddress, secret, program, isSealed, acceptsMonitors })
  }
  const byKey = new Map(kvs.map((kv) => [kv.key, kv]))
  const owners = Array.from({ length: partitions }, (_, partition) => {
    const kv = byKey.get(keys.owner(partition))
    const host = kv && hosts.get(objectFromBytes<OwnerRecord>(kv.value)?.host)
    return kv && host && { host, token: kv.createRevision }
  })
  return { hosts: [...hosts.values()], owners }
}

async function settlePartitions({ store, kind }: ActorParts, signal: AbortSignal): Promise<number> {
  const key = kind.keys.kind
  const wanted: KindRecord = { partitions: kind.partitions ?? defaultPartitions, prefix: kind.prefix }
  for (;;) {
    // Reading first lets a program without the right to write call actors.
    const [kv] = (await store.range({ key }, { signal })).kvs
    if (kv !== undefined) {
      const { partitions, prefix } = objectFromBytes<KindRecord>(kv.value) ?? {}
      const isSame = prefix === kind.prefix && partitions === (kind.partitions ?? partitions)
      if (isSame && partitions !== undefined) return partitions
      throw refusal(
        'conflict',
        `the actors '${kind.name}' exist with ${partitions} partitions and the prefix '${prefix}'; ` +
          'neither can change, so give the same or choose another name',
      )
    }
    const compare = [{ target: 'version', key, op: '=', value: 0 }] as const
    await store.txn({ compare, then: [{ op: 'put', key, value: jsonBytes(wanted) }] }, { signal })
  }
}

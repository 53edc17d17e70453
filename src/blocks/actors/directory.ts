// The directory of an actor type: its live hosts, and the owner of each partition. Every caller and host watches it.
import { prefixRange, textFromByteString } from '../../core/base/bytes.ts'
import { jsonBytes, objectFromBytes } from '../../core/base/json-bytes.ts'
import { insist } from '../../core/block/insist.ts'
import { followRange } from '../../core/block/range-follower.ts'
import { byCreation } from '../../core/block/range-pages.ts'
import { refusal } from '../../core/contracts/errors.ts'
import type { CallOptions, KeyValue, LeaseId } from '../../core/contracts/store.ts'
import type { ActorKeys, HostRecord, KindRecord, OwnerRecord, SchemaRecord } from './actor-keys.ts'
import type { ActorParts } from './actor-parts.ts'
import { homesIn, type HomesRecord } from './homes/home-map.ts'

export interface LiveHost extends HostRecord {
  readonly id: string
  readonly lease: LeaseId
}

export interface Owner {
  readonly host: LiveHost
  readonly token: number
}

/** The directory at one revision. It may be stale: hosts check the token, and the store checks the hosts. */
export interface View {
  /** The oldest first. */
  readonly hosts: readonly LiveHost[]
  /** One entry for each partition. */
  readonly owners: readonly (Owner | undefined)[]
  readonly revision?: number
  readonly schema?: SchemaRecord | undefined
  /** The host that a partition must move to, because its owner's code is too old. */
  readonly pins?: ReadonlyMap<number, string>
  /** Actors whose method is still running at a former owner of their partition, by id. */
  readonly finishing?: ReadonlyMap<string, Owner>
  /** The map of partitions to stores ("homes"). Present once the type is spread over several. */
  readonly homes?: HomesRecord | undefined
  /** Each partition's owner key, even if its host is gone. */
  readonly ownerKeys?: readonly (KeyValue | undefined)[]
  /** True while a move between homes, or a backup, holds the type's lock. */
  readonly hasMover?: boolean
  readonly hasRelays?: boolean
  /** All keys of the directory. */
  readonly byKey?: ReadonlyMap<string, KeyValue>
}

const defaultPartitions = 64

/** Reports each view until the signal fires. Rejects with `conflict` if the type exists with other settings. */
export async function followViews(
  parts: ActorParts,
  signal: AbortSignal,
  onView: (view: View) => void,
): Promise<void> {
  const { store, world, kind } = parts
  const partitions = await insist(world, signal, () => settlePartitions(parts, { signal }))
  const parsed = new WeakMap<KeyValue, unknown>()
  await followRange({
    store,
    world,
    range: prefixRange(kind.keys.live),
    signal,
    onState({ kvs, revision }) {
      const view = viewOf(kind.keys, partitions, [...kvs.values()], parsed)
      if (view.hosts.some(({ secret }) => secret === ''))
        throw refusal(
          'permission-denied',
          `calling the actor type '${kind.name}' needs the permission 'write' on ${kind.keys.hosts}; ` +
            `run \`althing access role grant ROLE --block actors:${kind.name}\``,
        )
      onView({ ...view, revision })
    },
  })
}

/** Builds a view from the directory's keys. `parsed` caches their records, since few differ between views. */
export function viewOf(
  keys: ActorKeys,
  partitions: number,
  kvs: readonly KeyValue[],
  parsed = new WeakMap<KeyValue, unknown>(),
): View {
  const parsedOnce = <T>(kv: KeyValue, parse: () => T): T => {
    if (!parsed.has(kv)) parsed.set(kv, parse())
    return parsed.get(kv) as T
  }
  const hosts = new Map<string | undefined, LiveHost>()
  for (const kv of byCreation(kvs.filter(({ key }) => key.startsWith(keys.hosts)))) {
    const host = parsedOnce(kv, () => hostOf(kv.key.slice(keys.hosts.length), kv))
    if (host !== undefined) hosts.set(host.id, host)
  }
  const byKey = new Map(kvs.map((kv) => [kv.key, kv]))
  const ownerKeys = Array.from({ length: partitions }, (_, partition) => byKey.get(keys.owner(partition)))
  const owners = ownerKeys.map((kv) => {
    const record = kv && parsedOnce(kv, () => objectFromBytes<OwnerRecord>(kv.value))
    const host = kv && hosts.get(record?.host)
    return kv && host && { host, token: tokenOf(kv, record) }
  })
  const pins = new Map<number, string>()
  const finishing = new Map<string, Owner>()
  for (const { key, value } of kvs) {
    if (key.startsWith(keys.pins))
      pins.set(Number(key.slice(keys.pins.length)), objectFromBytes<OwnerRecord>(value)?.host ?? '')
    if (!key.startsWith(keys.finishing)) continue
    // The key ends in PARTITION/TOKEN/HOST/ID.
    const [, token, hostId, ...id] = key.slice(keys.finishing.length).split('/')
    const host = hosts.get(hostId)
    if (host !== undefined) finishing.set(textFromByteString(id.join('/')), { host, token: Number(token) })
  }
  const stored = byKey.get(keys.schema)
  const schema = stored && { version: 1, parts: [], ...objectFromBytes<SchemaRecord>(stored.value) }
  const homes = homesIn(byKey.get(keys.homes))
  const listed = [...hosts.values()]
  const hasMover = byKey.has(keys.mover)
  const hasRelays = byKey.has(keys.relays)
  return { hosts: listed, owners, ownerKeys, schema, pins, finishing, homes, hasMover, hasRelays, byKey }
}

/** Whether a host other than `self` is listed, and is not leaving. */
export function hasOtherHost(view: View | undefined, self: string | undefined): boolean {
  return view?.hosts.some(({ id, isLeaving }) => id !== self && isLeaving !== true) === true
}

/** The fencing token of an owner key: the revision of the claim, which created or (without a lease) changed it. */
export function tokenOf(kv: KeyValue, record = objectFromBytes<OwnerRecord>(kv.value)): number {
  return kv.lease === 0 ? (record?.token ?? kv.modRevision) : kv.createRevision
}

function hostOf(id: string, { value, lease }: KeyValue): LiveHost | undefined {
  const record = objectFromBytes<HostRecord>(value) ?? {}
  const { address, secret, program = '', isSealed = true, methods = [] } = record
  if (typeof address !== 'string' || typeof secret !== 'string') return undefined
  return { ...record, id, lease, address, secret, program, isSealed, methods }
}

/** Registers the actor type at its first use, and returns its number of partitions. */
export async function settlePartitions({ store, kind }: ActorParts, call: CallOptions): Promise<number> {
  const key = kind.keys.kind
  const wanted: KindRecord = { partitions: kind.partitions ?? defaultPartitions, prefix: kind.prefix }
  for (;;) {
    const [kv] = (await store.range({ key }, call)).kvs
    if (kv !== undefined) {
      const { partitions, prefix } = objectFromBytes<KindRecord>(kv.value) ?? {}
      const isSame = prefix === kind.prefix && partitions === (kind.partitions ?? partitions)
      if (isSame && partitions !== undefined) return partitions
      throw refusal(
        'conflict',
        `the actor type '${kind.name}' already exists with ${partitions} partitions and the prefix '${prefix}'; ` +
          'neither can change, so pass the same values or choose another name',
      )
    }
    const compare = [{ target: 'version', key, op: '=', value: 0 }] as const
    await store.txn({ compare, then: [{ op: 'put', key, value: jsonBytes(wanted) }] }, call)
  }
}

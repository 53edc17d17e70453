// Lists the versions that processes run. Hosts and workers add theirs to a record that they keep anyway.
import { declared } from '../../blocks/declared.ts'
import { prefixRange } from '../../core/base/bytes.ts'
import { objectFromBytes } from '../../core/base/json-bytes.ts'
import { knownVersion, type ProcessRecord } from '../../core/base/version.ts'
import { nameOfSegment } from '../../core/block/names.ts'
import type { BlockData, WorkerKeys } from '../../core/contracts/block-data.ts'
import type { CallOptions, Store } from '../../core/contracts/store.ts'
import { storedSegments } from '../../core/messages/stored-names.ts'
import type { MemberAnswer } from '../../server/diagnosis/member-answer.ts'

export interface ProcessVersion {
  readonly name: string
  /** Null if the process is too old to report it. */
  readonly version: string | null
  /** What the process runs. `name` is that of the queue, actor type and so on, or empty. */
  readonly roles: { readonly kind: WorkerKeys['kind'] | 'node'; readonly name: string }[]
}

/** The most records read for each name. Sessions have random ids, so this many show every busy worker. */
const maxRecords = 10_000
const parallelReads = 16

export function nodeVersions(members: readonly MemberAnswer[]): ProcessVersion[] {
  return members.flatMap(({ id, address, status }): ProcessVersion[] =>
    status === undefined
      ? []
      : [{ name: address, version: knownVersion(status.version), roles: [{ kind: 'node', name: `${id}` }] }],
  )
}

/** Lists the running hosts and workers. Costs a few reads for each queue, actor type, topic and group. */
export async function workerVersions(store: Store, call: CallOptions = {}): Promise<ProcessVersion[]> {
  const families = Object.values<() => BlockData>(declared('data')).flatMap((data) => data().workers ?? [])
  const ranges = (await Promise.all(families.map((family) => expand(store, family, [], call)))).flat()
  const processes = new Map<string, ProcessVersion>()
  while (ranges.length > 0) {
    const reading = ranges.splice(0, parallelReads).map(async ({ prefix, ...role }) => {
      const { kvs } = await store.range({ ...prefixRange(prefix), limit: maxRecords, skipCount: true }, call)
      return kvs.filter(({ lease }) => lease !== 0).map(({ value }) => ({ role, ...processIn(value) }))
    })
    for (const { role, ...facts } of (await Promise.all(reading)).flat()) {
      const id = `${facts.name} ${facts.version}`
      const roles = processes.get(id)?.roles ?? []
      if (roles.at(-1) !== role) roles.push(role)
      processes.set(id, { ...facts, roles })
    }
  }
  return [...processes].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, each]) => each)
}

/** Replaces each `*` in a key pattern by the names that the store has at that place. Returns one prefix for each. */
async function expand(
  store: Store,
  { kind, prefix }: WorkerKeys,
  segments: readonly string[],
  call: CallOptions,
): Promise<(WorkerKeys & { readonly name: string })[]> {
  const [first = '', ...rest] = prefix.split('*')
  const resolved = first + segments.map((segment, i) => `${segment}${rest[i]}`).join('')
  if (segments.length === rest.length)
    return [{ kind, prefix: resolved, name: segments.map(nameOfSegment).join('/') }]
  const expanded = []
  for (const segment of await storedSegments(store, resolved, call))
    expanded.push(...(await expand(store, { kind, prefix }, [...segments, segment], call)))
  return expanded
}

function processIn(value: Uint8Array): Omit<ProcessVersion, 'roles'> {
  const record = objectFromBytes<ProcessRecord & { instance: string }>(value) ?? {}
  // Cron calls its processes instances.
  const { instance, program = instance, althing } = record
  return {
    name: typeof program === 'string' && program !== '' ? program : 'unnamed',
    version: knownVersion(althing),
  }
}

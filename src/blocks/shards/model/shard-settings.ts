// Validates the settings of a sharded store, and fills in their defaults.
import { oneOf } from '../../../core/contracts/one-of.ts'
import { byteStringFromText } from '../../../core/base/bytes.ts'
import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import { checkRegion, writersRegion } from '../../../core/contracts/location.ts'
import {
  conflictPolicies,
  divisions,
  fixedSettings,
  isConvergent,
  newShardsFields,
  tunableSettings,
  type NewShards,
  partitionPolicies,
  type Replication,
  replications,
  type ShardSettings,
  type ShardTuning,
} from '../../../core/contracts/shards.ts'
import { storeLimits } from '../../../core/contracts/store.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import { positionOf } from './division.ts'
import type { Position } from './spans.ts'

/** The most shards that a new store can have, since they are created in one transaction. */
const maxFirstShards = 120
export const maxShards = 256

export function checkShardsName(name: unknown): string {
  if (typeof name === 'string' && /^[a-z0-9][a-z0-9._-]{0,39}$/.test(name)) return name
  throw invalidArgument('name', name, "1 to 40 of a-z, 0-9, '.', '_' and '-', the first a letter or digit")
}

/** Returns a new store's settings and layout. Throws `invalid-argument` for invalid ones. */
export function checkNewShards(given: NewShards): {
  readonly settings: ShardSettings
  readonly count: number
  readonly boundaries: readonly Position[]
} {
  onlyFields(given, ['name', ...newShardsFields])
  const by = oneOf('by', given.by ?? 'hash', divisions)
  const replication = oneOf('replication', given.replication ?? 'raft', replications)
  const replicas = wholeNumber('replicas', given.replicas ?? 3, 1, 9)
  const hasFixedShards = isConvergent(replication)
  const defaults: ShardSettings = {
    name: checkShardsName(given.name),
    by,
    replication,
    replicas,
    onPartition: replication === 'multi-primary' ? 'continue' : 'read-only',
    splitCallsPerSecond: hasFixedShards ? 0 : 20_000,
    splitBytes: hasFixedShards ? 0 : 256 * 1024 * 1024,
    ...replicationSettings(given, replication, replicas),
  }
  const settings = tuned(defaults, Object.fromEntries(tunableSettings.map((name) => [name, given[name]])))
  const boundaries = boundariesOf(given)
  const defaultCount = by === 'range' ? boundaries.length + 1 : 4
  const count = wholeNumber('count', given.count ?? defaultCount, 1, maxFirstShards)
  if (by === 'range' && count !== boundaries.length + 1)
    throw invalidArgument('count', count, `${boundaries.length + 1}: one more than there are boundaries`)
  return { settings, count, boundaries }
}

/** Returns the settings with `tuning` applied. Throws `invalid-argument` for an invalid value. */
export function tuned(settings: ShardSettings, tuning: ShardTuning): ShardSettings {
  onlyFields(tuning, tunableSettings)
  const { leaderRegion: currentRegion, ...current } = settings
  const hasFixedShards = isConvergent(settings.replication)
  const policies = partitionPolicies.filter((policy) => hasFixedShards || policy !== 'continue')
  const splitThreshold = (name: 'splitCallsPerSecond' | 'splitBytes'): number => {
    const value = wholeNumber(name, tuning[name] ?? current[name], 0)
    if (hasFixedShards && value > 0)
      throw invalidArgument(name, value, `0: ${current.replication} shards are not split`)
    return value
  }
  const leaderRegion = tuning.leaderRegion ?? currentRegion ?? ''
  if (leaderRegion !== '' && leaderRegion !== writersRegion) checkRegion('leaderRegion', leaderRegion)
  return {
    ...current,
    onPartition: oneOf('onPartition', tuning.onPartition ?? current.onPartition, policies),
    splitCallsPerSecond: splitThreshold('splitCallsPerSecond'),
    splitBytes: splitThreshold('splitBytes'),
    ...(leaderRegion === '' ? {} : { leaderRegion }),
  }
}

/** Throws `conflict` if `given` differs from the existing store in a setting that cannot be changed. */
export function assertSameShards(existing: ShardSettings, given: NewShards): void {
  const name = fixedSettings.find((each) => given[each] !== undefined && given[each] !== existing[each])
  if (name === undefined) return
  const problem = `the sharded store ${existing.name} exists with ${name} ${existing[name] ?? 'not set'}, not ${given[name]}`
  throw refusal('conflict', problem)
}

/** Returns the position at which a division by range is cut for a key. Throws `invalid-argument` for a bad key. */
export function boundaryAt(field: string, key: unknown): Position {
  const bytes = typeof key === 'string' ? byteStringFromText(key) : ''
  if (bytes !== '' && bytes.length <= storeLimits.keyBytesMax) return positionOf('range', bytes)
  throw invalidArgument(field, key, `a key of 1 to ${storeLimits.keyBytesMax} bytes`)
}

/** Returns the settings that only some replication modes have, and rejects those of other modes. */
function replicationSettings(
  given: NewShards,
  replication: Replication,
  replicas: number,
): Partial<ShardSettings> {
  const majority = Math.floor(replicas / 2) + 1
  const replicaCount = (name: 'minInSync' | 'r' | 'w', otherwise: number): number =>
    wholeNumber(name, given[name] ?? otherwise, 1, replicas)
  const settings = {
    ...(isConvergent(replication) && {
      conflicts: oneOf('conflicts', given.conflicts ?? 'last-writer-wins', conflictPolicies),
    }),
    ...(replication === 'quorum' && { r: replicaCount('r', majority), w: replicaCount('w', majority) }),
    ...((replication === 'primary-backup' || replication === 'chain') && {
      minInSync: replicaCount('minInSync', Math.min(2, replicas)),
    }),
  }
  for (const name of ['conflicts', 'minInSync', 'r', 'w'] as const)
    if (given[name] !== undefined && !(name in settings))
      throw invalidArgument(name, given[name], `left out with replication ${replication}`)
  return settings
}

function boundariesOf({ by, boundaries }: NewShards): Position[] {
  if (boundaries === undefined) return []
  if (by !== 'range') throw invalidArgument('boundaries', boundaries, "left out unless by is 'range'")
  if (!Array.isArray(boundaries)) throw invalidArgument('boundaries', boundaries, 'a list of keys')
  const positions = boundaries.map((key, i) => boundaryAt(`boundaries[${i}]`, key))
  if (new Set(positions).size < positions.length)
    throw invalidArgument('boundaries', boundaries, 'different keys')
  return positions.sort()
}

function onlyFields(given: object, names: readonly string[]): void {
  if (typeof given !== 'object' || given === null) throw invalidArgument('settings', given, 'an object')
  for (const [name, value] of Object.entries(given)) if (value !== undefined) oneOf('setting', name, names)
}

// Lets one run of a migration claim the target store through its marker, which fences off all earlier runs.
import { type AlthingError, refusal } from '../../core/contracts/errors.ts'
import { type Store, type Compare } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { decodeMarker, encodeMarker, type Marker, markerKey, type TargetMarker, markerIs } from './marker.ts'
import { patiently } from './patiently.ts'

export interface MigrationTarget {
  readonly to: Store
  readonly world: Pick<World, 'clock' | 'timers' | 'random'>
}

export async function markerIn(
  { world }: Pick<MigrationTarget, 'world'>,
  store: Store,
): Promise<Marker | undefined> {
  const { kvs } = await patiently(world, undefined, () => store.range({ key: markerKey }))
  return kvs[0] && decodeMarker(kvs[0].value)
}

/** Replaces the marker if it still equals `found`. Rejects with `conflict` if another run was faster. */
export async function takeOver(
  options: MigrationTarget,
  found: Marker | undefined,
  next: TargetMarker,
): Promise<void> {
  const { to, world } = options
  const compare: Compare =
    found === undefined ? { target: 'version', key: markerKey, op: '=', value: 0 } : markerIs(found)
  const isTaken = await patiently(world, undefined, async () => {
    const reply = await to.txn({
      compare: [compare],
      then: [{ op: 'put', key: markerKey, value: encodeMarker(next) }],
    })
    if (reply.succeeded) return true
    const current = await markerIn(options, to)
    return current?.role === 'target' && current.run === next.run
  })
  if (isTaken) return
  throw refusal('conflict', 'another migration into the new store has just started')
}

export function occupied(count?: number): AlthingError {
  const what =
    count === undefined
      ? 'was already the target of a migration from this store'
      : `has ${count} keys in the range already`
  return refusal('conflict', `the new store ${what}: use an empty store, or overwrite its keys (--replace)`)
}

export function filledFromElsewhere(): AlthingError {
  return refusal(
    'conflict',
    'the new store is being filled from another store, or its source has since been migrated elsewhere',
  )
}

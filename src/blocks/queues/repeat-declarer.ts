import { randomId } from '../../core/block/names.ts'
import { followRange, type RangeState } from '../../core/block/range-follower.ts'
import { reportFailure } from '../../core/contracts/background-failure.ts'
import { Declarer, type DeclarerParts } from '../cron/declared-schedules.ts'
import type { QueueLink } from './queue-link.ts'
import { repeatSchedules } from './repeats.ts'

type Parts = Pick<DeclarerParts, 'keeper' | 'program'>

/** Declares the repeats in this process's code for one queue until the signal fires, so stale ones can be found. */
export function repeatDeclarer(link: QueueLink, parts: Parts, signal: AbortSignal): Declarer {
  const { store, world, keys } = link
  const seen: Partial<Record<'repeats' | 'declared', RangeState['kvs']>> = {}
  for (const kind of ['repeats', 'declared'] as const) {
    const range = keys.range(kind)
    const onState = ({ kvs }: RangeState) => void (seen[kind] = kvs)
    followRange({ store, world, range, signal, onState, survivesDenial: true }).catch((error: unknown) => {
      delete seen[kind]
      if (!signal.aborted) reportFailure(world, 'could not watch repeating jobs', error, { queue: keys.name })
    })
  }
  const view = ({ repeats, declared } = seen) =>
    repeats && declared && repeatSchedules(keys, [...repeats.values()], [...declared.values()], false)
  return new Declarer({ ...parts, store, world, key: keys.of('declared', randomId(world)), view }, signal)
}

// Lists of runs, for searches by time, key, tag and parent (docs/design/workflow-engine.md#runs-are-found-in-lists).
//
//   by/LIST/NAME/TIME/ID    in start order: all runs, or those in one rare state
//   by/LIST/NAME/ID         in path order: the open or the ended runs of a key or tag
//
// LIST is a letter for the state, and then the digest of a key, tag or parent, if any. An entry is only a hint: a
// search judges the record. No entry is longer than the run's key under `expiry/`, so every id that fitted still fits.
import { createHash } from 'node:crypto'
import { deleteKey, putJson } from '../../../../core/block/key-operations.ts'
import type { Operation } from '../../../../core/contracts/store.ts'
import { hasEnded } from '../../model/run-record.ts'
import { isInState, type RareState, rareStatesOf } from '../../model/run-states.ts'
import type { FoundRun, RunQuery } from '../../storage/run-search.ts'
import { keys } from './run-keys.ts'

const letters = {
  any: 'a',
  parked: 'p',
  failing: 'f',
  compensating: 'c',
  aborted: 'b',
  failed: 'x',
  terminated: 't',
  unresolved: 'u',
  open: 'O',
  ended: 'E',
} as const

export type Place = 'open' | 'ended'
export type ListState = keyof typeof letters

/** A key, tag or parent, as a short digest. A collision only adds candidates. */
export interface Label {
  readonly digest: string
  /** Whether the label has lists in path order. A parent has none, since each child would pay three writes. */
  readonly hasPlaces: boolean
}

export function labelsOf({ key, tags = [], parent }: Pick<RunQuery, 'key' | 'tags' | 'parent'>): Label[] {
  const labelOf = (kind: string, text: string): Label => ({
    digest: createHash('sha256').update(`${kind} ${text}`).digest('base64url').slice(0, 9),
    hasPlaces: kind !== 'parent',
  })
  return [
    ...(parent === undefined ? [] : [labelOf('parent', parent)]),
    ...(key === undefined ? [] : [labelOf('key', key)]),
    ...tags.map((tag) => labelOf('tag', tag)),
  ]
}

export function listOf(state: ListState, label?: Label): string {
  return `${keys.lists}${letters[state]}${label?.digest ?? ''}/`
}

const timeDigits = 9

/** A wall time as short text that sorts like the number. */
export function timeOf(wallMs: number): string {
  const bounded = Math.min(Math.max(0, Math.floor(wallMs)), 36 ** timeDigits - 1)
  return bounded.toString(36).padStart(timeDigits, '0')
}

export function entryIn(key: string): { readonly path: string; readonly time: string | undefined } {
  const [, name, ...rest] = key.slice(keys.lists.length).split('/')
  return { path: `${name}/${rest.at(-1)}`, time: rest.length > 1 ? rest[0] : undefined }
}

/** The keys of a run's entries. `rare` and `place` give those of an earlier state of it. */
export function entriesOf(
  { path, record }: FoundRun,
  rare: readonly RareState[] = rareStatesOf(record),
  place: Place = hasEnded(record) ? 'ended' : 'open',
): string[] {
  const labels = labelsOf({
    key: record.dispatch.turn?.key,
    tags: record.tags,
    parent: record.origin.parent?.path,
  })
  const states: ListState[] = ['any', ...rare]
  if (rare.includes('aborted') && isInState(record, 'failed')) states.push('failed')
  const timed = path.replace('/', `/${timeOf(record.timing.startMs)}/`)
  return [
    ...[undefined, ...labels].flatMap((label) => states.map((state) => listOf(state, label) + timed)),
    ...labels.filter(({ hasPlaces }) => hasPlaces).map((label) => listOf(place, label) + path),
  ]
}

/** An ended run's entries, plus those that it had while open, which its end may have left behind. */
export function entriesOfEnded(run: FoundRun): string[] {
  return [...new Set([...entriesOf(run), ...entriesOf(run, [], 'open')])]
}

/** The writes that turn the entries `before` into `after`. `stored` are the entries that are known to exist. */
export function relist(
  before: readonly string[],
  after: readonly string[],
  stored: readonly string[] = [],
): Operation[] {
  return [
    ...after.filter((key) => !stored.includes(key)).map((key) => putJson(key, 0)),
    ...before.filter((key) => !after.includes(key)).map(deleteKey),
  ]
}

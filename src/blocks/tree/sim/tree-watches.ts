import { prefixRange } from '../../../core/base/bytes.ts'
import type { WatchEvent } from '../../../core/contracts/store.ts'
import { eventKey, eventRevision } from '../../../core/model/key-span.ts'
import { childrenRange, nodeKey, nodesPrefix, pathOf } from '../tree-path.ts'
import type { TreeChange, TreeEvent, WatchKind } from '../tree-types.ts'
import type { EventLog } from '../../../testing/checkers/event-log.ts'
import { firstViolation, type InvariantViolation } from '../../../testing/invariants/violation.ts'

/** A one-shot watch that fired. */
export interface FiredWatch {
  readonly watcher: string
  readonly path: string
  readonly kind: WatchKind
  readonly after: number
  readonly event: TreeEvent
}

/** The changes that a recursive watch of the whole tree has reported so far. */
export interface FollowedTree {
  readonly follower: string
  readonly after: number
  readonly changes: readonly TreeChange[]
}

const name = 'tree-watches'
const everything = prefixRange(nodesPrefix)

/** Checks that each one-shot watch reported the first matching change after its read. See ZooKeeper, "Watches". */
export function checkFiredWatches(
  fired: readonly FiredWatch[],
  events: EventLog,
): InvariantViolation | undefined {
  return firstViolation(name, fired, ({ watcher, path, kind, after, event }) => {
    const first = firstRevision(path, kind, after, events)
    if (event.revision === first) return undefined
    const what = `${watcher} watched ${path} (${kind}) after revision ${after}`
    return `${what} and was told of ${event.revision}; the first was ${first}`
  })
}

/** Checks that each recursive watch reported every change once and in order, or else a `resync`. */
export function checkFollowedTrees(
  followed: readonly FollowedTree[],
  events: EventLog,
): InvariantViolation | undefined {
  return firstViolation(name, followed, ({ follower, after, changes }) => {
    const problem = problemOf(after, changes, events)
    return problem && `${follower} ${problem}`
  })
}

function problemOf(after: number, changes: readonly TreeChange[], events: EventLog): string | undefined {
  let expected = changesAfter(after, events)
  for (const change of changes) {
    if (change.type === 'resync') {
      expected = changesAfter(change.revision, events)
      continue
    }
    const next = expected.shift()
    const text = textOf(change)
    if (text !== next) return `was told of ${text}, where ${next ?? 'nothing'} came next`
  }
  return undefined
}

function firstRevision(path: string, kind: WatchKind, after: number, events: EventLog): number {
  const changesOf = (range: { key: string; end?: string }): WatchEvent[] =>
    events.between(range, after + 1, Infinity).flatMap((each) => each.events)
  const isDataChange = (event: WatchEvent): boolean => event.type === 'put' && event.kv.version > 1
  const own = changesOf({ key: nodeKey(path) }).filter(
    (event) => kind === 'exist' || event.type === 'delete' || (kind === 'data' && isDataChange(event)),
  )
  const below = kind === 'child' ? changesOf(childrenRange(path)).filter((event) => !isDataChange(event)) : []
  return Math.min(...[...own, ...below].map(eventRevision))
}

function changesAfter(revision: number, events: EventLog): string[] {
  return events.between(everything, revision + 1, Infinity).flatMap((each) =>
    each.events.map((event) => {
      const set = event.type === 'put' && event.kv.version === 1 ? 'created' : 'data-changed'
      const type = event.type === 'delete' ? 'deleted' : set
      return textOf({ type, path: pathOf(eventKey(event), nodesPrefix), revision: eventRevision(event) })
    }),
  )
}

function textOf({ type, path, revision }: TreeEvent): string {
  return `${path} ${type} at revision ${revision}`
}

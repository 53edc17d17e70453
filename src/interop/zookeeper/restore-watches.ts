import { refusal } from '../../core/contracts/errors.ts'
import { isPath } from '../../blocks/tree/tree-path.ts'
import type { EndpointParts } from './endpoint-parts.ts'
import { errorNumbers, eventTypes, type RequestOf } from './records.ts'
import { type WatchOwner, WatchTable, watchKinds } from './watch-table.ts'
import { changesOf, znodeKeys } from './znodes.ts'
import type { ZnodeCaller } from './znodes-types.ts'

export interface ReturningOwner extends WatchOwner {
  readonly caller: ZnodeCaller
  readonly isClosed: boolean
  /** Resolves in a later turn of the event loop, once the socket has room. */
  breathe(): Promise<void>
}

type Watches = RequestOf<'setWatches'> & Partial<RequestOf<'setWatches2'>>

const revisionsPerTurn = 1_000

// Sets the watches of a ZooKeeper client that has reconnected, and sends the events that it missed after
// `relativeZxid`. As in ZooKeeper, the present state decides data and child watches. The history is replayed for the
// rest: a znode that was created and deleted again, and the events of persistent watches.
export async function restoreWatches(
  parts: EndpointParts,
  owner: ReturningOwner,
  watches: Watches,
): Promise<void> {
  const { feed, endpointHost } = parts
  const { model } = endpointHost.node.host
  const { relativeZxid, persistent = [], recursive = [] } = watches
  const returning = new WatchTable()
  const add = (paths: readonly string[], kind: number): void => {
    for (const path of paths) if (isPath(path)) returning.add(owner, path, kind)
  }
  add(watches.exist, watchKinds.data)
  add(persistent, watchKinds.persistent)
  add(recursive, watchKinds.recursive)
  let replayedRevision = Math.max(0, relativeZxid)
  while (
    returning.size > 0 &&
    replayedRevision >= model.compactRevision &&
    replayedRevision < model.revision
  ) {
    const to = Math.min(model.revision, replayedRevision + revisionsPerTurn)
    for (const { events } of model.eventsBetween(znodeKeys, replayedRevision + 1, to))
      for (const change of changesOf(events)) returning.fire(change)
    replayedRevision = to
    if (replayedRevision < model.revision) await owner.breathe()
    if (feed.isBehind) await feed.reached()
    if (owner.isClosed) return
  }
  // From here on nothing is awaited, so no change falls between the replay and the feed.
  const stillMissing = watches.exist.filter((path) => returning.kindsOf(owner, path) & watchKinds.data)
  add(watches.data, watchKinds.data)
  add(watches.child, watchKinds.child)
  const state = new PresentState(parts, owner, returning)
  for (const path of stillMissing) state.tellCreated(path)
  for (const path of watches.data) state.tellChanged(path, watchKinds.data, relativeZxid)
  for (const path of watches.child) state.tellChanged(path, watchKinds.child, relativeZxid)
  for (const path of returning.pathsOf(owner))
    if (!parts.watches.add(owner, path, returning.kindsOf(owner, path)))
      throw refusal('overloaded', 'this node has reached its limit of ZooKeeper watches')
}

/** Fires one-shot watches by a znode's present state. */
class PresentState {
  readonly #parts: EndpointParts
  readonly #owner: ReturningOwner
  readonly #table: WatchTable

  constructor(parts: EndpointParts, owner: ReturningOwner, table: WatchTable) {
    this.#parts = parts
    this.#owner = owner
    this.#table = table
  }

  tellCreated(path: string): void {
    const { error } = this.#parts.znodes.read(this.#owner.caller, 'exists', path)
    if (error === errorNumbers.ok) this.#fire(eventTypes.created, path, watchKinds.data)
  }

  tellChanged(path: string, kind: number, seenZxid: number): void {
    const { error, body } = this.#parts.znodes.read(this.#owner.caller, 'exists', path)
    if (error === errorNumbers.noNode)
      this.#fire(eventTypes.deleted, path, watchKinds.data | watchKinds.child)
    else if (body === undefined) return
    else if (kind === watchKinds.data && body.stat.mzxid > seenZxid)
      this.#fire(eventTypes.dataChanged, path, kind)
    else if (kind === watchKinds.child && body.stat.pzxid > seenZxid)
      this.#fire(eventTypes.childrenChanged, path, kind)
  }

  #fire(type: number, path: string, kinds: number): void {
    if (!(this.#table.kindsOf(this.#owner, path) & kinds) || !this.#owner.mayWatch(path)) return
    this.#table.remove(this.#owner, path, kinds)
    this.#owner.notify(type, path)
  }
}

// Sets the watches of a ZooKeeper client that has reconnected, and sends the events that it missed after
// `relativeZxid`. As in ZooKeeper, the present state decides data and child watches. The history is replayed for the
// rest: a znode that was created and deleted again, and the events of persistent watches.
import { refusal } from '../../core/contracts/errors.ts'
import { isPath } from '../../blocks/tree/tree-path.ts'
import type { EndpointParts } from './endpoint-parts.ts'
import { errorNumbers, eventTypes, type RequestOf } from './records.ts'
import { type WatchOwner, WatchTable, watchKinds } from './watch-table.ts'
import { changesOf, znodeKeys } from './znodes-changes.ts'
import type { ZnodeCaller } from './znodes-types.ts'

export interface ReconnectedClient extends WatchOwner {
  readonly caller: ZnodeCaller
  readonly isClosed: boolean
  /** Resolves in a later turn of the event loop, once the socket has room. */
  waitForRoom(): Promise<void>
}

type Watches = RequestOf<'setWatches'> & Partial<RequestOf<'setWatches2'>>

const revisionsPerTurn = 1_000

/** For each list of one-shot watches: the field of a znode's stat that shows a change, and the event to send. */
const oneShotWatches = [
  { list: 'data', zxid: 'mzxid', event: eventTypes.dataChanged },
  { list: 'child', zxid: 'pzxid', event: eventTypes.childrenChanged },
] as const

export async function restoreWatches(
  parts: EndpointParts,
  owner: ReconnectedClient,
  watches: Watches,
): Promise<void> {
  const { feed, endpointHost } = parts
  const { model } = endpointHost.node.host
  const { relativeZxid, persistent = [], recursive = [] } = watches
  const pending = new WatchTable()
  const add = (paths: readonly string[], kind: number): void => {
    for (const path of paths) if (isPath(path)) pending.add(owner, path, kind)
  }
  add(watches.exist, watchKinds.data)
  add(persistent, watchKinds.persistent)
  add(recursive, watchKinds.recursive)
  let replayedRevision = Math.max(0, relativeZxid)
  const isInHistory = (revision: number) => revision >= model.compactRevision && revision < model.revision
  while (pending.size > 0 && isInHistory(replayedRevision)) {
    const to = Math.min(model.revision, replayedRevision + revisionsPerTurn)
    for (const { events } of model.eventsBetween(znodeKeys, replayedRevision + 1, to))
      for (const change of changesOf(events)) pending.fire(change)
    replayedRevision = to
    if (replayedRevision < model.revision) await owner.waitForRoom()
    if (feed.isBehind) await feed.reached()
    if (owner.isClosed) return
  }
  // From here on nothing is awaited, so no change falls between the replay and the feed.
  const stillMissing = watches.exist.filter((path) => pending.kindsOf(owner, path) & watchKinds.data)
  add(watches.data, watchKinds.data)
  add(watches.child, watchKinds.child)
  const stateOf = (path: string) => parts.znodes.read(owner.caller, 'exists', path)
  const fire = (type: number, path: string, kinds: number): void => {
    if (!(pending.kindsOf(owner, path) & kinds) || !owner.mayWatch(path)) return
    pending.remove(owner, path, kinds)
    owner.notify(type, path)
  }
  for (const path of stillMissing)
    if (stateOf(path).error === errorNumbers.ok) fire(eventTypes.created, path, watchKinds.data)
  for (const { list, zxid, event } of oneShotWatches)
    for (const path of watches[list]) {
      const { error, body } = stateOf(path)
      if (error === errorNumbers.noNode) fire(eventTypes.deleted, path, watchKinds.data | watchKinds.child)
      else if (body !== undefined && body.stat[zxid] > relativeZxid) fire(event, path, watchKinds[list])
    }
  for (const path of pending.pathsOf(owner))
    if (!parts.watches.add(owner, path, pending.kindsOf(owner, path)))
      throw refusal('overloaded', 'this node has reached its limit of ZooKeeper watches')
}

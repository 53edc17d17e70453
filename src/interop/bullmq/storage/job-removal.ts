// Removes BullMQ jobs and whole queues, and updates the parents of the removed jobs.
import type { KeySpan } from '../../../core/base/bytes.ts'
import { refuseOwn } from '../../../core/contracts/own-names.ts'
import { storedStates } from '../../../core/contracts/job-store.ts'
import { jobErrors } from '../errors.ts'
import { Edit } from './edit.ts'
import type { Entry } from './entry.ts'
import { erase } from './erase.ts'
import { freeId } from './job-duplicates.ts'
import { childrenOf, pendingCount, releaseIfReady, settle } from './job-family.ts'
import { editEach } from './job-lists.ts'
import { isNextOfScheduler } from './job-schedulers.ts'
import type { QueueData } from './queue-data.ts'

/** Removes a job, and optionally its descendants. Returns false if any of them is active. */
export async function removeJob(data: QueueData, id: string, withChildren: boolean): Promise<boolean> {
  refuseOwn('queue', data.name, 'remove a job of')
  const snapshot = new Edit(data.link)
  const root = await snapshot.job({ queue: data.name, id })
  if (root === undefined) return true
  if (await isNextOfScheduler(snapshot, root)) throw jobErrors.scheduled(id)
  const tree = withChildren ? await treeOf(snapshot, root, () => true) : [root]
  if (tree.some(({ state }) => state === 'active')) return false
  return (await removeAll(data, tree))[0] === true
}

export async function removeUnprocessedChildren(data: QueueData, id: string): Promise<void> {
  const snapshot = new Edit(data.link)
  const root = await snapshot.job({ queue: data.name, id })
  const hasNotBegun = ({ state, hasEnded }: Entry): boolean => state !== 'active' && !hasEnded
  if (root !== undefined) await removeAll(data, (await treeOf(snapshot, root, hasNotBegun)).slice(1))
}

/** Removes a job without an event. A parent in the same queue is removed with its last child. */
export async function purge(edit: Edit, entry: Entry): Promise<void> {
  refuseOwn('queue', entry.queue, 'purge')
  const parent = await detach(edit, entry)
  if (parent?.state !== 'blocked') return
  if (parent.queue !== entry.queue) await releaseIfReady(edit, parent)
  else if ((await pendingCount(edit, parent)) === 0) await purge(edit, parent)
}

export async function obliterate(data: QueueData): Promise<void> {
  const { link, keys } = data
  const clear = (range: KeySpan): Promise<unknown> => link.store.txn({ then: [{ op: 'delete', ...range }] })
  for (const range of [keys.range('schedulers'), link.keys.range('repeats'), link.keys.range('inbox')])
    await clear(range)
  for (const state of storedStates) await editEach(data, { state }, { change: purge })
  await clear(keys.all)
  await data.configure({ isPaused: false, limits: {} })
  await link.run({ commands: [{ queue: link.queue, type: 'drop' }] })
}

/** Lists a job and its descendants. Parents come first, so that removing their children does not start them. */
async function treeOf(
  snapshot: Edit,
  root: Entry,
  includes: (child: Entry) => boolean,
): Promise<readonly Entry[]> {
  const tree = new Set([root])
  for (const entry of tree)
    for (const child of await childrenOf(snapshot, entry)) if (includes(child)) tree.add(child)
  return [...tree]
}

/** Returns for each job whether it is gone. A job that has started meanwhile stays. */
function removeAll({ editor }: QueueData, places: readonly Entry[]): Promise<boolean[]> {
  return editor.runAll(places, async (edit, part) => {
    await edit.load(part)
    const areGone: boolean[] = []
    for (const place of part) {
      const entry = await edit.job(place)
      areGone.push(entry?.state !== 'active')
      if (entry === undefined || entry.state === 'active') continue
      const prev = entry.bullState === 'waiting' ? 'wait' : entry.bullState
      const parent = await detach(edit, entry.emit('removed', { prev }))
      if (parent !== undefined) await releaseIfReady(edit, parent)
    }
    return areGone
  })
}

/** Removes a job, and frees its deduplication id. Returns its parent, if that was waiting for it. */
async function detach(edit: Edit, entry: Entry): Promise<Entry | undefined> {
  const { deduplication } = entry.bull.opts
  if (deduplication) await freeId(edit, entry.queue, deduplication.id, entry.id)
  erase(edit, entry)
  return await settle(edit, entry, 'dropped')
}

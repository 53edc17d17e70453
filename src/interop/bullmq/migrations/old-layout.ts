// Converts the BullMQ data that release 0.1 stored. Every step is atomic.
// - `ended/ID` and `order/TIME/ID` become a completed job;
// - `parents/ID` becomes a blocked job, and `waits/ID` until it starts;
// - `pending/PARENT/CHILD` stays until the child ends;
// - a repeat of the native queue becomes a scheduler.
import { type KeySpan, textFromBytes } from '../../../core/base/bytes.ts'
import { readKeys, writtenAt } from '../../../core/block/key-operations.ts'
import { keysIn } from '../../../core/block/range-pages.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import { bodyOf, headerOf } from '../../../blocks/queues/job-record.ts'
import { lastName } from '../storage/bull-keys.ts'
import type { Edit } from '../storage/edit.ts'
import { type BullHeader, Entry } from '../storage/entry.ts'
import { erase } from '../storage/erase.ts'
import { childFailed, childrenOf, releaseIfReady } from '../storage/job-family.ts'
import { editEach } from '../storage/job-lists.ts'
import type { QueueData } from '../storage/queue-data.ts'
import { convertRepeat } from './native-schedulers.ts'

interface OldEnded {
  readonly header: BullHeader
  readonly attemptsMade: number
  readonly progress?: unknown
  readonly returnvalue?: unknown
  readonly processedOn?: number
  readonly finishedOn: number
}

/** Converts one old key. Resolves with false if the key must stay. */
type Convert = (data: QueueData, edit: Edit, kv: KeyValue) => Promise<boolean>

export async function convertOldLayout(data: QueueData): Promise<void> {
  const { link, keys } = data
  await Promise.all([
    convertAll(data, link.keys.range('repeats'), convertRepeat),
    convertAll(data, keys.range('parents'), convertParent),
    convertAll(data, keys.range('ended'), convertEnded),
  ])
}

/** A worker's periodic part: it also releases old parents whose children have ended, and removes leftover results. */
export async function sweepOldLayout(data: QueueData): Promise<void> {
  await convertOldLayout(data)
  for await (const { key } of keysIn(data.link.store, data.keys.range('waits')))
    await data.editor.run(async (edit) => {
      const parent = await edit.job({ queue: data.name, id: lastName(key) })
      if (parent?.state !== 'blocked') return edit.write(key, undefined)
      const dead = (await childrenOf(edit, parent)).filter(({ state }) => state === 'dead')
      // Apply the failure policy of the first child for which it changes anything.
      for (const child of dead) if (edit.isEmpty) await childFailed(edit, child)
      await releaseIfReady(edit, parent)
    })
  await removeBareResults(data)
}

// Removes, once, the bare native results that self-removing jobs have left, since they would count as completed jobs.
async function removeBareResults(data: QueueData): Promise<void> {
  const { link, keys, editor } = data
  const markers = [`${link.keys.prefix}upgraded`, keys.of('converted')]
  const [isUpgraded, isDone] = await readKeys(link.store, markers)
  if (isUpgraded === undefined || isDone !== undefined) return
  const spares = (_: Edit, { isBare, stored }: Entry): boolean => !isBare || stored?.uniqueUntilMs !== 0
  await editEach(data, { state: 'completed' }, { change: erase, spares })
  await editor.run((edit) => edit.write(keys.of('converted'), true))
}

async function convertAll(data: QueueData, range: KeySpan, convert: Convert): Promise<void> {
  const { link, editor, name: queue } = data
  const page: string[] = []
  const convertPage = (): Promise<unknown> =>
    editor.runAll(page.splice(0), async (edit, part) => {
      const kvs = (await readKeys(link.store, part)).filter((kv) => kv !== undefined)
      await edit.load(kvs.map(({ key }) => ({ queue, id: lastName(key) })))
      for (const kv of kvs) {
        edit.require(writtenAt(kv.key, kv.modRevision))
        if (await convert(data, edit, kv)) edit.write(kv.key, undefined)
      }
      return []
    })
  for await (const { key } of keysIn(link.store, { ...range, keysOnly: true })) {
    page.push(key)
    if (page.length >= link.maxAtomicJobs) await convertPage()
  }
  if (page.length > 0) await convertPage()
}

const convertEnded: Convert = async ({ name: queue, keys }, edit, { key, value }) => {
  const { header, attemptsMade, progress, returnvalue, processedOn, finishedOn } = headerOf<OldEnded>(value)
  const entry = new Entry({ queue, id: lastName(key) }, header, textFromBytes(bodyOf(value)))
  // A new job has taken the id.
  if ((await edit.job(entry))?.hasEnded === false) return false
  Object.assign(entry.note, { progress, result: returnvalue, processedOn })
  const atMs = Math.floor(finishedOn)
  edit.include(entry.set({ state: 'completed', atMs, attempts: attemptsMade, priority: header.priority }))
  edit.write(keys.of('order', String(finishedOn).padStart(15, '0'), entry.id), undefined)
  return true
}

const convertParent: Convert = async ({ name: queue, keys }, edit, { key, value }) => {
  const entry = new Entry({ queue, id: lastName(key) }, headerOf(value), textFromBytes(bodyOf(value)))
  if ((await edit.job(entry))?.isBare === false) return true
  edit.include(entry.set({ state: 'blocked', priority: entry.header.priority }))
  edit.write(keys.of('waits', entry.id), true)
  return true
}

// The parents and children of BullMQ's flows. A parent's note (its changing record) has a `Family`, which counts its
// pending children. To settle a child is to record its outcome with the parent, in the commit that ends the child.
// `entry.set()` makes a commit depend on that job. A reference without a `family` is of the older layout.
import type { KeySpan } from '../../../core/base/bytes.ts'
import { recordIn } from '../../../core/block/key-operations.ts'
import { randomId } from '../../../core/block/names.ts'
import { readWholeRange } from '../../../core/block/range-pages.ts'
import { jsonIn } from '../../../blocks/queues/job-record.ts'
import { isOldParent, oldPending, settleOldChild } from '../migrations/old-families.ts'
import { BullKeys, lastName } from './bull-keys.ts'
import type { Edit } from './edit.ts'
import type { ChildOutcome, Entry, Family } from './entry.ts'
import { jobKey, type JobPlace } from './job-place.ts'

export type KeptOutcome = Exclude<ChildOutcome, 'dropped'>

/** Every child's end rewrites the parent's note, so the note lists only this many. Others go to pages in keys. */
const maxListed = 50
const maxPage = 500

export function familyOf(edit: Edit, parent: Entry): Family {
  const { note } = parent.set()
  note.family ??= { name: randomId(edit.link.world), pending: 0, failed: 0, expected: 0, list: [], pages: 0 }
  return note.family
}

/** Makes `child` a pending child of `parent`. */
export function adopt(edit: Edit, parent: Entry, child: Entry): void {
  const family = familyOf(edit, parent)
  child.setBody({ parent: { queue: parent.queue, id: parent.id, family: family.name } })
  child.note.outcome = undefined
  family.pending += 1
  family.expected = Math.max(0, family.expected - 1)
  family.list.push({ queue: child.queue, id: child.id })
  if (family.list.length >= (family.expected > 0 ? maxPage : maxListed))
    edit.write(parent.keys.of('children', parent.id, 'list', String(family.pages++)), family.list.splice(0))
}

/** Returns the child's parent, unless that is gone or another job has taken its id. */
export async function parentOf(edit: Edit, child: Entry): Promise<Entry | undefined> {
  const parentRef = child.bull.parent
  const parent = parentRef && (await edit.job(parentRef))
  const isOwn =
    parentRef?.family === undefined ? isOldParent(parent) : parent?.note.family?.name === parentRef.family
  return isOwn ? parent : undefined
}

/** Records the outcome of a pending child. Returns its parent if that was waiting for the child. */
export async function settle(edit: Edit, child: Entry, outcome: ChildOutcome): Promise<Entry | undefined> {
  const parentRef = child.bull.parent
  if (parentRef === undefined || child.note.outcome !== undefined) return undefined
  const parent = await parentOf(edit, child)
  if (parentRef.family === undefined) {
    if (!(await settleOldChild(edit, parentRef, child))) return undefined
  } else if (parent === undefined) return undefined
  else familyOf(edit, parent).pending -= 1
  const { note } = child.set()
  note.outcome = outcome
  const value = outcome === 'processed' ? note.result : note.failure?.message
  if (outcome !== 'dropped') edit.write(outcomeKey(parentRef, outcome, child), value ?? null)
  if (outcome === 'failed' && parent !== undefined) familyOf(edit, parent).failed += 1
  return parent?.set()
}

/** Settles a child, and releases the parent if this was its last pending child. */
export async function settleAndRelease(edit: Edit, child: Entry, outcome: ChildOutcome): Promise<boolean> {
  const parent = await settle(edit, child, outcome)
  if (parent !== undefined) await releaseIfReady(edit, parent)
  return parent !== undefined
}

/** Applies a failed child's policy to its parent. By default the parent waits on, since the child can be retried. */
export async function childFailed(edit: Edit, child: Entry): Promise<void> {
  const { opts } = child.bull
  if (opts.failParentOnFailure) {
    const parent = await settle(edit, child, 'failed')
    if (parent === undefined || parent.hasEnded) return
    parent.note.deferredFailure = `child ${jobKey(child)} failed`
    if (parent.state === 'blocked' || parent.state === 'delayed') parent.toWaiting(parent.earliestPlace)
  } else if (opts.continueParentOnFailure) {
    const parent = await settle(edit, child, 'ignored')
    if (parent?.state === 'blocked') release(edit, parent)
  } else if (opts.ignoreDependencyOnFailure) await settleAndRelease(edit, child, 'ignored')
  else if (opts.removeDependencyOnFailure) await settleAndRelease(edit, child, 'dropped')
}

/** Makes a child that is retried pending again. */
export async function reopen(edit: Edit, child: Entry): Promise<void> {
  const { outcome } = child.note
  if (outcome === undefined || outcome === 'dropped') return
  const parent = await parentOf(edit, child)
  if (parent === undefined) return
  edit.write(outcomeKey(parent, outcome, child), undefined)
  if (outcome === 'failed') familyOf(edit, parent).failed = Math.max(0, familyOf(edit, parent).failed - 1)
  adopt(edit, parent, child)
}

// Blocks the parent again for a child that has completed, was removed, and is added a second time with its flow. A
// parent that started before that child would fail.
export async function awaitAgain(edit: Edit, parent: Entry, child: Entry): Promise<void> {
  if (parent.state !== 'waiting' && parent.state !== 'delayed') return
  const key = outcomeKey(parent, 'processed', child)
  if ((await edit.read(key)) === undefined) return
  edit.write(key, undefined)
  parent.set({ state: 'blocked' }).emit('waiting-children')
}

export async function releaseIfReady(edit: Edit, parent: Entry): Promise<void> {
  if (parent.state === 'blocked' && (await pendingCount(edit, parent)) === 0) release(edit, parent)
}

/** Unblocks a parent. Its own delay starts now, unless it has run before. */
function release({ nowMs }: Edit, parent: Entry): void {
  if (parent.delay > 0 && parent.note.processedOn === undefined)
    parent.toDelayed(nowMs + parent.delay, parent.delay)
  else parent.toWaiting(parent.earliestPlace)
}

export async function pendingCount(edit: Edit, parent: Entry): Promise<number> {
  const { pending = 0, expected = 0 } = parent.note.family ?? {}
  return pending + expected + (await oldPending(edit, parent)).length
}

/** Returns the children that still exist. */
export async function childrenOf(edit: Edit, parent: Entry): Promise<readonly Entry[]> {
  const { list = [], pages = 0 } = parent.note.family ?? {}
  const range = parent.keys.range('children', parent.id, 'list')
  const kvs = pages === 0 ? [] : (await readWholeRange(edit.link.store, range)).kvs
  const inPages = kvs.flatMap((kv) => recordIn<JobPlace[]>(kv))
  const places = [...inPages, ...list, ...(await oldPending(edit, parent))]
  await edit.load(places)
  const children = new Set<Entry>()
  for (const place of places) {
    const child = await edit.job(place)
    if (child !== undefined && (await parentOf(edit, child)) === parent) children.add(child)
  }
  return [...children]
}

/** Returns the children's results or failure messages, by job key. */
export async function outcomesOf({ link }: Edit, parent: JobPlace, outcome: KeptOutcome) {
  const { kvs } = await readWholeRange(link.store, outcomeRange(parent, outcome))
  return kvs.map(({ key, value }): [string, unknown] => [lastName(key), jsonIn(value)])
}

export function outcomeRange({ queue, id }: JobPlace, outcome: KeptOutcome): KeySpan {
  const keys = new BullKeys(queue)
  return outcome === 'processed' ? keys.range('results', id) : keys.range('children', id, outcome)
}

function outcomeKey(parent: JobPlace, outcome: KeptOutcome, child: JobPlace): string {
  return outcomeRange(parent, outcome).key + encodeURIComponent(jobKey(child))
}

// Delivers actors' stored effects that start a job or workflow. Usually the host does that. A process that wants to
// stop such work delivers its start first, or waits for the host to.
import { prefixRange } from '../../../core/base/bytes.ts'
import { deleteKey, isAbsent, isPresent, putJson, recordIn } from '../../../core/block/key-operations.ts'
import {
  ownedBy,
  type Ownership,
  type Urgency,
  type Work,
  workPortOf,
} from '../../../core/block/owned-work.ts'
import { keysIn } from '../../../core/block/range-pages.ts'
import { durationArgument } from '../../../core/contracts/duration-argument.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import { keepingAlive, pollUntil } from '../../../core/contracts/waiting.ts'
import { type EffectRecord, orderOf, actorKeys, actorsPrefix } from '../actor-keys.ts'
import type { ActorKind } from '../actor-kind.ts'
import { findLayout, type Layout, withLayout } from '../actor-listing.ts'
import type { View } from '../directory.ts'
import type { ActorJobSettings, ActorQueue, ActorWorkflow } from '../effect-types.ts'
import { homeOf, mainHome } from '../homes/home-map.ts'
import type { HomeAccess, Locator } from '../homes/locator.ts'
import { upgradeEffect } from '../migrations/effect-records.ts'
import { ifError } from '../../../core/contracts/errors.ts'
import { storedNames } from '../../../core/messages/stored-names.ts'

type StartParts = HomeAccess & { readonly kind: Pick<ActorKind, 'name' | 'keys' | 'target' | 'portOf'> }

/** How a caller waits for the host. It polls less often behind a long backlog, so as not to slow the delivery. */
const hostWait = { msPerEffect: 25, maxEveryMs: 1_000, timeoutMs: 5_000 }

export function hookOf({ name }: Pick<ActorKind, 'name'>): string {
  return `actors/${name}`
}

/** Starts the job or workflow, idempotently. `start` is the effect's id. If inherited, it may have been delivered. */
export async function deliverStart(
  { store, world, kind }: StartParts,
  record: EffectRecord,
  start: string,
  { view, isInherited }: { readonly view?: View; readonly isInherited?: boolean } = {},
): Promise<void> {
  const { target: name, input, onEnd, atMs } = record
  const type = record.type === 'job' ? 'job' : 'workflow'
  const handle = kind.target(type, name)
  const port = kind.portOf(type, name)
  const ownership: Ownership = {
    startedBy: { kind: 'actor', name: kind.name, id: record.id },
    owner: { start, hook: onEnd && hookOf(kind), method: onEnd?.method },
  }
  const { id = start, at, ...settings }: ActorJobSettings & { readonly at?: number } = record.settings ?? {}
  if (atMs !== undefined) {
    const elapsedMs = Math.max(0, world.clock.wallMs() - atMs)
    settings.delay = Math.max(0, durationArgument('delay', settings.delay ?? 0) - elapsedMs)
  }
  const ownsKey = onEnd && kind.keys.owns(type, name)
  if (ownsKey && view?.byKey?.has(ownsKey) !== true)
    await store.txn({ compare: [isAbsent(ownsKey)], then: [putJson(ownsKey, true)] })
  // A queue replaces a dead or old job, so a repeated delivery would run it again.
  if (type === 'job' && (onEnd ?? isInherited) && (await port?.isStored(id, start)) === true) return
  const time = at !== undefined && { at: new Date(at) }
  const options = { id, ...settings, ...time, ...(port && { [ownedBy]: ownership }) } as never
  const started = await (type === 'job'
    ? (handle as ActorQueue<unknown>).add(input, options)
    : (handle as ActorWorkflow<unknown>).start(input, options))
  if (onEnd !== undefined && !(started as { isNew: boolean }).isNew)
    await port?.reportDuplicate(id, ownership)
}

/** Delivers or awaits the wanted starts among the pending effects of one partition (`only`), or of all. */
export async function deliverPendingStarts(
  parts: StartParts,
  isWanted: (record: EffectRecord, workId: string) => boolean,
  call: CallOptions,
  { only, urgency }: { readonly only?: number; readonly urgency: Urgency },
): Promise<void> {
  const { keys, name } = parts.kind
  const root = `${keys.root}outbox/`
  const range = prefixRange(only === undefined ? root : keys.of('outbox', only))
  const deliver = async ({ homes }: Layout, locator: Locator): Promise<void> => {
    let everyMs = 0
    for (const home of only === undefined ? new Set(homes?.of ?? [mainHome]) : [homeOf(homes, only)])
      for await (const kv of keysIn(await locator.open(home), range, call)) {
        everyMs = Math.min(hostWait.maxEveryMs, everyMs + hostWait.msPerEffect)
        const record = upgradeEffect(recordIn<EffectRecord>(kv))
        const start = orderOf(kv.key)
        const partition = Number.parseInt(kv.key.slice(root.length), 10)
        const { id = start }: ActorJobSettings = record.settings ?? {}
        if (homeOf(homes, partition) !== home || !isWanted(record, id)) continue
        if (urgency === 'wait') {
          const { signal, timeoutMs = hostWait.timeoutMs } = call
          const isGone = async () =>
            !(await locator.txn(partition, { compare: [isPresent(kv.key)] }, call)).succeeded
          await keepingAlive(parts.world, pollUntil(parts.world, isGone, { everyMs, signal, timeoutMs }))
          return
        }
        await deliverStart(parts, record, start)
        await locator.txn(partition, { then: [deleteKey(kv.key)] }, call)
      }
  }
  const layout = await findLayout(parts.store, name, call)
  if (layout !== undefined) await withLayout(parts, name, call, deliver, layout)
}

/** Selects the effects that start this job or workflow run. */
export function startOf({ kind, name, id }: Pick<Work, 'kind' | 'name' | 'id'>) {
  return (effect: EffectRecord, workId: string) =>
    workId === id && effect.type === kind && effect.target === name
}

/** Delivers one work's starts without any actor definition, through its handle. Skips types the role may not use. */
export async function deliverStoredStarts(
  access: HomeAccess,
  work: Work,
  call: CallOptions,
): Promise<boolean> {
  const names = await storedNames(access.store, actorsPrefix, call).catch(ifError('permission-denied', []))
  const handles = {
    target: () => work.handle as never,
    portOf: () => work.handle && workPortOf(work.handle),
  }
  for (const name of names) {
    const parts = { ...access, kind: { name, keys: actorKeys(name), ...handles } }
    await deliverPendingStarts(parts, startOf(work), call, { urgency: 'deliver' }).catch(
      ifError('permission-denied'),
    )
  }
  return names.length > 0
}

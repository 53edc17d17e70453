import { detached } from '../../core/base/async-context.ts'
import { recordIn } from '../../core/block/key-operations.ts'
import { warnOfNoEffect } from '../../core/contracts/known-options.ts'
import { pause } from '../../core/contracts/waiting.ts'
import type { QueueLink } from './queue-link.ts'
import { type QueueSettingsOptions, queueSettings, settingNames } from './queue-settings.ts'

/** The pauses before each look, until a worker has started. */
const joinMs = [500, 30_000, 300_000]
const checked = new WeakSet<QueueLink>()

/**
 * Only workers apply a queue's settings. Warns of those that a producer sets and no worker has, once for each queue.
 * Producers and workers often share one definition, which deserves no warning.
 */
export async function checkProducerSettings(
  { link, closing }: { readonly link: QueueLink; readonly closing: AbortSignal },
  options: QueueSettingsOptions,
  hasWorker: () => boolean,
): Promise<void> {
  const given = [...settingNames, 'keepFor' as const].filter((name) => options[name] !== undefined)
  if (given.length === 0 || hasWorker() || checked.has(link) || link.world.isSimulated === true) return
  if (link.world.isServerless === true) return
  checked.add(link)
  const members = await firstMembers(link, closing, hasWorker)
  if (members.length === 0) return
  const workers = members.map(({ settings }) => settings ?? queueSettings())
  const own = queueSettings(options)
  const advice = 'pass it where you call process(). add() also takes attempts and backoff'
  for (const name of given) {
    const field = name === 'keepFor' ? 'results' : name
    if (!workers.some((worker) => JSON.stringify(worker[field]) === JSON.stringify(own[field])))
      warnOfNoEffect(
        options,
        [name],
        `where the queue ${link.keys.name} only gets jobs, and no running worker reports the same value; ${advice}`,
      )
  }
}

type Member = { readonly settings?: ReturnType<typeof queueSettings> }

async function firstMembers(
  { world, store, keys }: QueueLink,
  signal: AbortSignal,
  hasWorker: () => boolean,
): Promise<Member[]> {
  const page = { ...keys.range('members'), limit: 20, skipCount: true }
  for (const waitMs of joinMs) {
    await pause(world, waitMs, signal)
    if (hasWorker()) break
    const { kvs } = await detached(() => store.range(page, { signal }))
    if (kvs.length > 0) return kvs.map(recordIn<Member>)
  }
  return []
}

import { detached } from '../../core/base/async-context.ts'
import { recordIn } from '../../core/block/key-operations.ts'
import { warnOfNoEffect } from '../../core/contracts/known-options.ts'
import { pause } from '../../core/contracts/waiting.ts'
import type { QueueLink } from './queue-link.ts'
import { type QueueSettingsOptions, queueSettings, settingNames } from './queue-settings.ts'

/** Time for a worker that starts together with the producer. */
const joinMs = 500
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
  const given = settingNames.filter((name) => options[name] !== undefined)
  if (given.length === 0 || hasWorker() || checked.has(link) || link.world.isSimulated === true) return
  checked.add(link)
  await pause(link.world, joinMs, closing)
  if (hasWorker()) return
  const members = { ...link.keys.range('members'), limit: 20, skipCount: true }
  const { kvs } = await detached(() => link.store.range(members, { signal: closing }))
  const workers = kvs.map((kv) => recordIn<{ settings?: typeof own }>(kv).settings ?? queueSettings())
  const own = queueSettings(options)
  const advice = 'pass it where you call process(). add() also takes attempts and backoff'
  for (const name of given)
    if (!workers.some((worker) => JSON.stringify(worker[name]) === JSON.stringify(own[name])))
      warnOfNoEffect(
        options,
        [name],
        `where the queue ${link.keys.name} only gets jobs, and no running worker reports the same value; ${advice}`,
      )
}

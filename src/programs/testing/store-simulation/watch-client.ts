import type { WatchRequest } from '../../../core/contracts/store.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import { clientRange } from '../../../core/model/system-keys.ts'
import type { ClientContext, ClientProgram } from './client-process.ts'
import { keyRange, txnRange } from './key-client.ts'
import type { LiveWatch } from '../../../testing/store-simulation/observations.ts'
import { attempt } from '../../../testing/store-simulation/client-calls.ts'

const everything = { key: '', end: null } as const

/**
 * A client that watches keys. It closes its watches, resumes them from the same or an earlier revision, and may lag.
 */
export const runWatchClient: ClientProgram = async (context) => {
  await Promise.all([watchOn(context, 1), watchOn(context, 2)])
}

/** Opens one watch after another on a random range, and records what each receives. */
async function watchOn(context: ClientContext, number: number): Promise<void> {
  const { random } = context
  const range = random.pick([keyRange, txnRange, everything, { key: 'k1' }])
  let lastRevision: number | undefined
  for (let turn = 1; !context.isStopping(); turn++) {
    const fromRevision = chooseRevision(context, lastRevision)
    const request: WatchRequest = {
      ...range,
      fromRevision,
      ...(random.chance(0.3) ? { previous: true } : {}),
      ...(random.chance(0.4) ? { progressMs: 500 } : {}),
    }
    const observation: LiveWatch = {
      name: `${context.name}/${number}.${turn}`,
      // No client sees the cluster's own keys.
      request: clientRange(request),
      batches: [],
      toldUntil: (fromRevision ?? 1) - 1,
      isLive: true,
    }
    context.observations.watches.push(observation)
    const listenMs = random.chance(0.5) ? random.exponential(4_000) : Number.POSITIVE_INFINITY
    await listen(context, request, observation, listenMs)
    lastRevision = observation.toldUntil
  }
}

/** Starts where the last watch ended or somewhat before. A first watch starts now, or at revision 1. */
function chooseRevision({ random }: ClientContext, lastRevision: number | undefined): number | undefined {
  if (lastRevision === undefined) return random.chance(0.5) ? undefined : 1
  return random.chance(0.7) ? lastRevision + 1 : Math.max(1, lastRevision - random.integer(0, 20))
}

/** Records the watch's batches for `forMs`, or until the watch ends. */
async function listen(
  context: ClientContext,
  request: WatchRequest,
  observation: LiveWatch,
  forMs: number,
): Promise<void> {
  const { store, world, random, nowMs } = context
  const watch = store.watch(request)
  const isSlow = random.chance(0.2)
  const endAt = nowMs() + forMs
  const timer = Number.isFinite(forMs) ? world.timers.after(forMs, () => watch.close()) : undefined
  await attempt(context, async () => {
    for await (const batch of watch) {
      observation.batches.push(batch)
      observation.toldUntil = Math.max(observation.toldUntil, batch.revision)
      if (isSlow && !context.isStopping()) await pause(world, random.exponential(300))
      if (nowMs() >= endAt) break
    }
  }, ['closed'])
  timer?.cancel()
  observation.isLive = false
}

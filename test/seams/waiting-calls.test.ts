// On `memory:` a process lives while one of these is open: a hold, or a timer that a caller waits for.
import { setImmediate as nextTurn } from 'node:timers/promises'
import { expect, onTestFinished, test, vi } from 'vitest'
import { z } from 'zod'
import type { Althing } from '../../src/index.ts'
import { NodeClock } from '../../src/world/clock.ts'
import { NodeTimers } from '../../src/world/timers.ts'
import { waitFor } from '../levels/wait-for.ts'
import { callbacks, openWith } from './callbacks.ts'

async function openCounted() {
  const handles = new Set<object>()
  const hold = () => {
    const release = (): void => void handles.delete(release)
    handles.add(release)
    return release
  }
  const althing = await openWith(({ timers }) => ({
    timers: {
      hold,
      immediate: (callback) => timers.immediate(callback),
      after(delayMs, callback, isAwaited) {
        const release = isAwaited === true ? hold() : () => {}
        const timer = timers.after(delayMs, () => {
          release()
          callback()
        })
        return {
          cancel() {
            release()
            timer.cancel()
          },
        }
      },
    },
  }))
  return { althing, handles }
}

type Wait = (options: { readonly signal: AbortSignal }) => Promise<unknown>
const never = () => new Promise<never>(() => {})

/** The second call waits for the first. */
async function twice(wait: Wait): Promise<Wait> {
  await wait({ signal: new AbortController().signal })
  return wait
}

const waits: Record<string, (althing: Althing) => Wait | Promise<Wait>> = {
  'queue.drained': async ({ queues }) => {
    await queues.open('a').add(1)
    return (options) => queues.open('a').drained(options)
  },
  'queue.receive':
    ({ queues }) =>
    (options) =>
      queues.open('a').receive(options),
  'queue.add to a full queue': ({ queues }) =>
    twice((options) => queues.open('a', { maxJobs: 1, waitTimeout: '1m' }).add(1, options)),
  'job.result': async ({ queues }) => {
    const job = await queues.open('a').add(1)
    return (options) => job.result(options)
  },
  'worker.drain': async ({ queues }) => {
    const worker = queues.open('a').process(never)
    await queues.open('a').add(1)
    await waitFor(() => expect(worker.active).toBe(1))
    return (options) => worker.drain(options)
  },
  'locks.acquire': ({ locks }) => twice((options) => locks.acquire('a', options)),
  'elections.campaign': ({ elections }) => twice((options) => elections.campaign('a', options)),
  'task.result': async ({ compute }) => {
    const task = await compute.submit('a')
    return (options) => task.result(options)
  },
  'saga.run':
    ({ transactions }) =>
    (options) =>
      transactions.open('a', (saga) => saga.sleep('rest', '1h')).run(1, options),
  'projection.caughtUp': async ({ topics }) => {
    const events = topics.events('a', { types: { seen: { schema: z.number() } } })
    await events.append('b', [{ type: 'seen', data: 1 }], { expectedVersion: 0 })
    return (options) => events.projection('c', { apply() {} }).caughtUp(options)
  },
  'topic.consume': async ({ topics }) => {
    const consumer = topics.open('a').consume('b')
    await consumer.ready
    return ({ signal }) => {
      signal.addEventListener('abort', () => void consumer.close())
      return consumer[Symbol.asyncIterator]().next()
    }
  },
}

test.each(Object.entries(waits))('%s keeps the process alive until it ends', async (_, prepare) => {
  const { althing, handles } = await openCounted()
  const stop = new AbortController()
  const ended = vi.fn()
  const waiting = (await prepare(althing))({ signal: stop.signal }).then(ended, ended)
  for (let turn = 0; turn < 200; turn++) await nextTurn()
  expect(ended).not.toHaveBeenCalled()
  expect(handles.size).toBeGreaterThan(0)
  stop.abort()
  await waiting
  await waitFor(() => expect(handles.size).toBe(0))
})

test.each(['a job handler', 'a replier', 'a cron run', 'a saga step', 'a health check'])(
  '%s at rest lets the process end',
  async (kind) => {
    const { althing, handles } = await openCounted()
    const body = vi.fn()
    await (await callbacks[kind]?.start(althing, 'a', body))?.('ines')
    await waitFor(() => expect([body.mock.calls.length > 0, handles.size]).toEqual([true, 0]))
  },
)

test('holds share one native timer, which goes with the last', () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const timers = new NodeTimers(new NodeClock(), false)
  for (const release of [timers.hold(), timers.hold()]) {
    expect(vi.getTimerCount()).toBe(1)
    release()
  }
  expect(vi.getTimerCount()).toBe(0)
})

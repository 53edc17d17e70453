// Finished work that reaches the old generation brings on full garbage collections, and those decide a host's p99.
import { setImmediate } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { payload, payloadBytes, promotedBytes } from '../../core/base/promoted-bytes.test-support.ts'
import { open } from '../../index.ts'

const rounds = 100
const width = 8

async function expectInputsToDieYoung(way: 'write' | 'read' | 'tell'): Promise<void> {
  await using althing = await open('memory:', { logger: { log() {} } })
  let left = 0
  let round = Promise.withResolvers<void>()
  const take = async (_self: unknown, _input: string): Promise<void> => {
    await setImmediate()
    if (--left === 0) round.resolve()
  }
  const actors = althing.actors.open('sinks', {
    state: {},
    methods: { write: take, read: take },
    readOnly: ['read'],
  })
  await actors.host({ deliveryLinger: 1, ttl: '5m' })
  const send = (i: number): Promise<unknown> =>
    way === 'tell'
      ? actors.tell(`sink-${i}`, 'write', payload())
      : actors.call(way === 'read' ? 'sink' : `sink-${i}`, way, payload(), { timeout: 60_000 })
  const run = async (count: number): Promise<void> => {
    for (let done = 0; done < count; done++) {
      left = width
      round = Promise.withResolvers()
      await Promise.all([round.promise, ...Array.from({ length: width }, (_, i) => send(i))])
    }
  }
  await run(5)
  const kept = (await promotedBytes(() => run(rounds))) / payloadBytes
  expect(kept).toBeLessThan((rounds * width) / 5)
}

test.each(['write', 'read'] as const)('the input of a finished %s dies young', expectInputsToDieYoung)

// Tells wait for timers, so a busy machine promotes more of them.
test('the input of a finished tell dies young', { tags: 'long' }, () => expectInputsToDieYoung('tell'))

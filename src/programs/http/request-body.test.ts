import { EventEmitter } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { expect, test } from 'vitest'
import { simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { limitBodyTime } from './request-body.ts'

test.each([
  ['a document', false, 5],
  ['a stream', true, 25],
])('%s whose bytes trickle in for 17 minutes is cut off in time', (_, isUnbounded, cutAtMinute) =>
  simulate(async ({ world }) => {
    const startedMs = world.clock.monotonicMs()
    const cuts: number[] = []
    const destroy = () => cuts.push(Math.round((world.clock.monotonicMs() - startedMs) / 60_000))
    const socket = { bytesRead: 0, destroy }
    const incoming = Object.assign(new EventEmitter(), { headers: { 'content-length': '99' }, socket })
    limitBodyTime(incoming as unknown as IncomingMessage, world.timers, () => isUnbounded)
    for (let minute = 1; minute < 30; minute++) {
      await sleep(world, 60_000)
      if (minute <= 17) socket.bytesRead++
    }
    expect(cuts).toEqual([cutAtMinute])
  }),
)

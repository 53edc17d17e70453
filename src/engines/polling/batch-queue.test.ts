import { describe, expect, test } from 'vitest'
import { AlthingError } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import { Simulation } from '../../testing/world/simulation.ts'
import { BatchQueue } from './batch-queue.ts'
import { type Attempt, Calls } from './calls.ts'
import type { Batches, ServerConnection } from './server.ts'

interface Call {
  readonly requests: readonly string[]
  readonly number: number
  readonly isRepeat: boolean
}

type Answer = readonly string[]

/** What becomes of the attempts, in their order: each waits for its connection, sends, and then answers. */
type Fate = (send: () => Call, attempt: Attempt) => Promise<Answer>

function queueOf(
  world: World,
  fates: Fate[],
  sizes = {},
  batches = upperCase,
): BatchQueue<string, string, Call, Answer> {
  const connection: ServerConnection<Call, Answer> = {
    name: 'scripted',
    run: (compose, attempt) => {
      const fate = fates.shift()
      if (fate === undefined) throw new Error('no attempt was expected')
      return fate(() => attempt.send(compose), attempt)
    },
    errorOf: (error) => new AlthingError('unavailable', String(error)),
    listen: () => () => undefined,
    close: () => Promise.resolve(),
  }
  return new BatchQueue(new Calls(world, connection, 1_000), batches, {
    isMutation: true,
    maxSent: 1,
    requestsMax: 3,
    ...sizes,
  })
}

const upperCase: Batches<string, string, Call, Answer> = {
  bytesOf: (request) => request.length,
  callOf: (requests, number, isRepeat) => ({ requests, number, isRepeat }),
  repliesOf: (answer) => answer,
}

const answered = ({ requests }: Call): Answer => requests.map((each) => each.toUpperCase())

async function inWorld(
  body: (world: World, sleep: (ms: number) => Promise<void>) => Promise<void>,
): Promise<void> {
  const simulation = new Simulation({ seed: 1 })
  let isDone = false
  simulation.process('client', async (world) => {
    await body(world, (ms) => new Promise((resolve) => world.timers.after(ms, resolve)))
    isDone = true
  })
  await simulation.runUntil(() => isDone, { limitMs: 60_000 })
}

describe('a lone read', () => {
  const inBatch: Fate = async (send) => answered(send())
  const reading = (world: World, fates: Fate[], readAlone: () => Promise<string>) =>
    queueOf(world, fates, { isMutation: false }, { ...upperCase, readAlone })

  test('needs no batch, and is repeated in one if it fails', () =>
    inWorld(async (world) => {
      expect(await reading(world, [], async () => 'alone').submit('a', {})).toBe('alone')
      const failing = reading(world, [inBatch], () => Promise.reject(new Error('lost')))
      expect(await failing.submit('a', {})).toBe('A')
    }))

  test('is not repeated after its timeout, or once the queue has closed', () =>
    inWorld(async (world, sleep) => {
      const fates = [inBatch]
      const queue = reading(world, fates, () => sleep(50).then(() => Promise.reject(new Error('lost'))))
      await expect(queue.submit('a', { timeoutMs: 10 })).rejects.toMatchObject({ code: 'timeout' })
      await sleep(100)
      const inFlight = queue.submit('b', {})
      queue.close()
      await expect(inFlight).rejects.toMatchObject({ code: 'closed' })
      expect(fates).toHaveLength(1)
    }))
})

describe('requests that are gathered', () => {
  test('are halved above a size, so that callers and server work at the same time', () =>
    inWorld(async (world) => {
      const sizes: number[] = []
      const counted: Fate = async (send) => {
        const call = send()
        sizes.push(call.requests.length)
        return answered(call)
      }
      const queue = queueOf(
        world,
        Array.from({ length: 5 }, () => counted),
        { requestsMax: 8, halvesAbove: 4 },
      )
      await Promise.all(Array.from({ length: 20 }, () => queue.submit('a', {})))
      expect(sizes).toEqual([8, 6, 4, 2])
    }))

  test.each([
    [0, [1, 1, 1, 1, 1, 1]],
    [2, [1, 2, 2, 1]],
  ])('wait %i turns for the callers that were just answered', (gatherTurns, expected) =>
    inWorld(async (world, sleep) => {
      const sizes: number[] = []
      const counted: Fate = async (send) => {
        const call = send()
        sizes.push(call.requests.length)
        await sleep(5)
        return answered(call)
      }
      const queue = queueOf(
        world,
        Array.from({ length: 6 }, () => counted),
        { gatherTurns },
      )
      const caller = async (startMs: number) => {
        await sleep(startMs)
        for (let call = 0; call < 3; call++) {
          await queue.submit('a', {})
          await new Promise<void>((resolve) => world.timers.immediate(resolve))
        }
      }
      await Promise.all([caller(1), caller(2)])
      expect(sizes).toEqual(expected)
    }),
  )

  test('go out together, and what gathers meanwhile next; each has its own reply', () =>
    inWorld(async (world, sleep) => {
      const calls: Call[] = []
      const slowly: Fate = async (send) => {
        const call = send()
        calls.push(call)
        await sleep(5)
        return answered(call)
      }
      const queue = queueOf(world, [slowly, slowly])
      const first = ['a', 'b', 'c', 'd'].map((each) => queue.submit(each, {}))
      expect(await Promise.all(first)).toEqual(['A', 'B', 'C', 'D'])
      expect(calls.map(({ requests, number }) => ({ requests, number }))).toEqual([
        { requests: ['a', 'b', 'c'], number: 1 },
        { requests: ['d'], number: 2 },
      ])
    }))

  test('are not sent once they were given up with the outcome none, though others of their batch are', () =>
    inWorld(async (world, sleep) => {
      const calls: Call[] = []
      const late: Fate = async (send) => {
        await sleep(200)
        calls.push(send())
        return answered(calls[0] as Call)
      }
      const queue = queueOf(world, [late])
      const hurried = expect(queue.submit('hurried', { timeoutMs: 50 })).rejects.toMatchObject({
        code: 'timeout',
        outcome: 'none',
      })
      const patient = queue.submit('patient', {})
      await hurried
      expect(await patient).toBe('PATIENT')
      expect(calls.map(({ requests }) => requests)).toEqual([['patient']])
    }))

  test('are not sent after an attempt that surely did nothing, when they were given up in between', () =>
    inWorld(async (world, sleep) => {
      const calls: Call[] = []
      const refused: Fate = async (send, attempt) => {
        calls.push(send())
        await sleep(20)
        attempt.wasSent = false
        await sleep(60)
        throw new Error('the connection broke')
      }
      const taken: Fate = (send) => {
        const call = send()
        calls.push(call)
        return Promise.resolve(answered(call))
      }
      const queue = queueOf(world, [refused, taken])
      const hurried = expect(queue.submit('hurried', { timeoutMs: 50 })).rejects.toMatchObject({
        outcome: 'none',
      })
      const patient = queue.submit('patient', {})
      await hurried
      expect(await patient).toBe('PATIENT')
      expect(calls.map(({ requests }) => requests)).toEqual([['hurried', 'patient'], ['patient']])
    }))

  test('stay the same, under their number, from the first attempt on that may have been carried out', () =>
    inWorld(async (world, sleep) => {
      const calls: Call[] = []
      const lost: Fate = async (send) => {
        calls.push(send())
        await sleep(100)
        throw new Error('the connection broke')
      }
      const taken: Fate = (send) => {
        const call = send()
        calls.push(call)
        return Promise.resolve(answered(call))
      }
      const queue = queueOf(world, [lost, taken])
      const hurried = expect(queue.submit('hurried', { timeoutMs: 50 })).rejects.toMatchObject({
        outcome: 'unknown',
      })
      const patient = queue.submit('patient', {})
      await hurried
      expect(await patient).toBe('PATIENT')
      expect(calls).toEqual([
        { requests: ['hurried', 'patient'], number: 1, isRepeat: false },
        { requests: ['hurried', 'patient'], number: 1, isRepeat: true },
      ])
    }))

  test('of which the server has answered the first only: the others are the next batch', () =>
    inWorld(async (world) => {
      const part: Fate = (send) => Promise.resolve([send().requests[0]?.toUpperCase() ?? ''])
      const queue = queueOf(world, [part, part])
      const replies = ['a', 'b'].map((each) => queue.submit(each, {}))
      expect(await Promise.all(replies)).toEqual(['A', 'B'])
    }))
})

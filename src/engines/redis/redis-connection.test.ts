import { describe, expect, test } from 'vitest'
import { NodeLogger } from '../../world/logger.ts'
import { createNodeWorld } from '../../world/node-world.ts'
import { Calls } from '../polling/calls.ts'
import type { RedisClient } from './library.ts'
import { placeOf } from './place.ts'
import { RedisConnection } from './redis-connection.ts'
import { scripts } from './script.ts'

const world = createNodeWorld({ dataFolder: '.', logger: new NodeLogger('error') })

/** Like a client of `ioredis` without its queue, it refuses commands until it is connected; that is when the test says so. */
class ClientInTheMaking implements RedisClient {
  status = 'connecting'
  connected: () => void = () => undefined

  connect(): Promise<void> {
    return new Promise((resolve) => {
      this.connected = () => {
        this.status = 'ready'
        resolve()
      }
    })
  }

  callBuffer(): Promise<unknown> {
    if (this.status !== 'ready') return Promise.reject(new Error("Stream isn't writeable"))
    return Promise.resolve('done')
  }

  disconnect(): void {}

  subscribe(): Promise<unknown> {
    return Promise.resolve()
  }

  on(): void {}

  duplicate(): RedisClient {
    return this
  }
}

describe('the connection to Redis', () => {
  test('is waited for by all calls that come while it is being made', async () => {
    const client = new ClientInTheMaking()
    const connection = new RedisConnection({
      ...{ world, factory: () => client, place: placeOf('any') },
      ...{ maxSilentMs: 60_000, mayRecreate: false },
    })
    const calls = new Calls(world, connection, 60_000)
    const call = () => ({ script: scripts.keepAlive, args: [] })
    const answers = [calls.run(call, calls.attempt()), calls.run(call, calls.attempt())]
    // Whatever is sent too early has been sent by now.
    await new Promise((resolve) => setImmediate(resolve))
    client.connected()
    expect(await Promise.all(answers)).toEqual(['done', 'done'])
    await connection.close()
  })
})

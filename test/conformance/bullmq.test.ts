import * as ours from 'althing/bullmq'
import * as theirs from 'bullmq'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { redisUnavailable, RedisServer } from '../engines/servers/redis-server.ts'
import { eventually } from '../engines/servers/server-process.ts'
import { waitTimeoutMs } from '../levels/level.ts'
import { type Library, type Place, programs } from './bullmq/programs.ts'

const waitMs = waitTimeoutMs

async function run(
  program: (place: Place) => Promise<unknown>,
  lib: Library,
  connection: ours.ConnectionOptions,
): Promise<unknown> {
  const kept: { close(): Promise<void> }[] = []
  try {
    return await program({
      lib,
      connection,
      keep: (opened) => {
        kept.push(opened)
        return opened
      },
      eventually: (check) => eventually('the program goes on', waitMs, async () => void (await check())),
    })
  } finally {
    for (const each of kept.toReversed()) await each.close()
  }
}

describe.skipIf(redisUnavailable())('a program for BullMQ', () => {
  let redis: RedisServer

  beforeAll(async () => {
    redis = await RedisServer.start()
  })
  afterAll(() => redis.stop())

  const addressOf = ({ address }: RedisServer): ours.RedisAddress => {
    const [host = '', port] = address.split(':')
    return { host, port: Number(port), maxRetriesPerRequest: null }
  }

  test.each(Object.entries(programs))('%s, as with BullMQ', async (_, program) => {
    const expected = await run(program, theirs as unknown as Library, addressOf(redis))
    expect(await run(program, ours, 'memory:')).toEqual(expected)
  })

  test('runs in the same Redis too, with the connection that it had', async () => {
    const [program] = Object.values(programs) as [(typeof programs)[string]]
    expect(await run(program, ours, addressOf(redis))).toEqual(await run(program, ours, 'memory:'))
  })
})

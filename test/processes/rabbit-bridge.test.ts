// Bridges between queues and a real RabbitMQ, of which there is one for all tests here.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { ConfirmChannel, Options } from 'amqplib'
import { type Althing, open } from 'althing'
import { type Queue, rabbit } from 'althing/messaging'
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { RabbitServer, rabbitUnavailable } from '../engines/servers/rabbit-server.ts'
import { Child, killAllChildren } from './support/child.ts'
import { eventually } from './support/eventually.ts'
import { packageFolder } from './support/package-folder.ts'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'

const unavailable = rabbitUnavailable()

let broker: RabbitServer
let althing: Althing

/** Has `use` work with a channel of the test's own. */
async function withChannel<T>(use: (channel: ConfirmChannel) => Promise<T>): Promise<T> {
  const client = await broker.client()
  try {
    return await use(await client.createConfirmChannel())
  } finally {
    await client.close()
  }
}

async function declare(...queues: readonly string[]): Promise<void> {
  await withChannel(async (channel) => {
    for (const queue of queues) await channel.assertQueue(queue, { durable: true })
  })
}

async function send(queue: string, messages: readonly (readonly [string, Options.Publish])[]): Promise<void> {
  await withChannel(async (channel) => {
    for (const [text, options] of messages)
      channel.sendToQueue(queue, Buffer.from(text), { persistent: true, ...options })
    await channel.waitForConfirms()
  })
}

const next = (queue: string) =>
  withChannel((channel) =>
    eventually(`a message in ${queue}`, async () => {
      const message = await channel.get(queue, { noAck: true })
      return message === false ? undefined : message
    }),
  )

/** The numbers that are in a queue of RabbitMQ, once all below `count` are. */
async function numbersIn(queue: string, count: number): Promise<readonly number[]> {
  const numbers: number[] = []
  await withChannel(async (channel) => {
    await channel.consume(queue, (message) => {
      if (message === null) return
      numbers.push(Number(message.content.toString()))
      channel.ack(message)
    })
    await eventually(`${count} numbers in ${queue}`, () => new Set(numbers).size === count)
  })
  return numbers
}

/** The numbers that a queue gives to a worker, once all below `count` are there. */
async function numbersOf(queue: Queue<number>, count: number): Promise<readonly number[]> {
  const numbers: number[] = []
  const worker = queue.process(({ data }) => void numbers.push(data), { concurrency: 100 })
  await eventually(`${count} numbers of a queue`, () => new Set(numbers).size === count)
  await worker.drain()
  return numbers
}

/** A worker has a job of the queue. */
async function isAtWork(queue: string): Promise<boolean> {
  return (await althing.queues.overview.list()).some(({ name, active }) => name === queue && active > 0)
}

/** Any Standard Schema will do. */
const wholeNumbers = {
  '~standard': {
    version: 1,
    vendor: 'test',
    validate: (value: unknown) =>
      typeof value === 'number' ? { value } : { issues: [{ message: 'not a whole number' }] },
  },
} as const

const upTo = (count: number) => Array.from({ length: count }, (_, i) => i)

describe.skipIf(unavailable !== undefined)('a bridge to RabbitMQ', () => {
  beforeAll(async () => {
    ;[broker, althing] = await Promise.all([RabbitServer.start(), open('memory:', { accept: ['durable'] })])
  })
  afterAll(async () => {
    await killAllChildren()
    await althing.close()
    await broker.stop()
    removeScratchFolders()
  })

  test('brings messages with their properties, and takes them back as they were', async () => {
    await declare('in', 'out')
    const queue = althing.queues.open('both-ways')
    await using coming = await althing.queues.bridge({ from: rabbit(broker.url, { queue: 'in' }), to: queue })
    const headers = { tenant: 'acme', tries: 2, isTest: true, dataversion: 2 }
    const properties = {
      messageId: 'order 1/é',
      type: 'order.placed',
      correlationId: 'request-7',
      appId: 'shop',
      priority: 3,
      timestamp: 1_700_000_000,
      replyTo: 'answers',
      contentType: 'application/json',
    }
    const more = { expiration: '3600000', CC: ['nowhere'], headers: { ...headers, nested: { a: [1] } } }
    await send('in', [['{"total":7}', { ...properties, ...more }]])
    const job = await queue.receive()
    expect(job).toMatchObject({
      id: 'order 1/é',
      data: { total: 7 },
      header: {
        type: 'order.placed',
        version: 2,
        source: 'shop',
        correlationId: 'request-7',
        priority: 3,
        ttlMs: 3_600_000,
        contentType: 'application/json',
        headers: { tenant: 'acme', tries: 2, isTest: true, nested: '{"a":[1]}' },
      },
    })
    await job?.nack('for the way back', { delay: 0, counts: false })
    await coming.close()
    await using going = await althing.queues.bridge({ from: queue, to: rabbit(broker.url, { queue: 'out' }) })
    const { content, properties: returned } = await next('out')
    expect(content.toString()).toBe('{"total":7}')
    expect(returned).toMatchObject({ ...properties, deliveryMode: 2 })
    expect(returned.headers).toEqual({ ...headers, nested: '{"a":[1]}' })
    expect(Number(returned.expiration)).toBeGreaterThan(3_000_000)
    expect(Number(returned.expiration)).toBeLessThanOrEqual(3_600_000)
    await eventually('both have counted', () => coming.moved === 1 && going.moved === 1)
  })

  test('does what the page about it shows', async () => {
    const page = readFileSync(join(packageFolder, 'docs/guides/bus.md'), 'utf8')
    const program = readFileSync(join(packageFolder, 'docs/examples/rabbitmq.ts'), 'utf8')
    expect(/```typescript\n([\s\S]*?)```/.exec(page)?.[1]).toBe(program)
    await declare('mails')
    await send('mails', [['{"to":"ada@example.com"}', {}]])
    vi.stubEnv('RABBITMQ_URL', broker.url)
    const log = vi.spyOn(console, 'log').mockImplementation(() => {})
    try {
      await import('../../docs/examples/rabbitmq.ts')
      expect(log.mock.calls).toEqual([['ada@example.com']])
    } finally {
      log.mockRestore()
      vi.unstubAllEnvs()
    }
  })

  test('goes through an exchange, and waits while no queue is bound to it', async () => {
    await withChannel(async (channel) => {
      await channel.assertExchange('events', 'topic')
      await channel.assertQueue('placed')
    })
    const queue = althing.queues.open('events')
    await using going = await althing.queues.bridge({
      from: queue,
      to: rabbit(broker.url, { exchange: 'events' }),
    })
    await queue.add('x', { subject: 'orders.placed', id: 'e1' })
    await eventually('it is tried', () => isAtWork('events'))
    expect(going.moved).toBe(0)
    await withChannel((channel) => channel.bindQueue('placed', 'events', 'orders.*'))
    expect((await next('placed')).fields.routingKey).toBe('orders.placed')
  })

  test('puts aside what cannot be stored, and goes on', async () => {
    await declare('mixed')
    const queue = althing.queues.open<number>('whole', { schema: wholeNumbers })
    await using _ = await althing.queues.bridge({ from: rabbit(broker.url, { queue: 'mixed' }), to: queue })
    await send('mixed', [
      ['"x"', { messageId: 'bad', expiration: '60000' }],
      ['7', { messageId: 'strange', headers: Object.fromEntries(upTo(65).map((i) => [`h${i}`, i])) }],
      ['7', { messageId: 'good' }],
    ])
    const aside = await next('mixed.refused')
    expect([aside.content.toString(), aside.properties.messageId, aside.properties.expiration]).toEqual([
      '"x"',
      'bad',
      undefined,
    ])
    expect(aside.properties.headers?.['althing-error']).toBe('data: not a whole number')
    expect((await next('mixed.refused')).properties.messageId).toBe('strange')
    expect(await queue.receive()).toMatchObject({ id: 'good', data: 7 })
  })

  test.each([
    ['quorum', { 'x-queue-type': 'quorum' }],
    ['full', { 'x-max-length': 1, 'x-overflow': 'reject-publish' }],
  ])('puts each message aside once, into a %s queue of the operator', async (name, settings) => {
    const aside = `${name}.refused`
    await declare(name)
    await withChannel((channel) => channel.assertQueue(aside, { arguments: settings }))
    await send(
      name,
      ['"x"', '"y"', '0', '1', '2'].map((text) => [text, {}]),
    )
    const queue = althing.queues.open<number>(`beside-${name}`, { schema: wholeNumbers })
    await using bridge = await althing.queues.bridge({ from: rabbit(broker.url, { queue: name }), to: queue })
    expect(await numbersOf(queue, 3)).toHaveLength(3)
    for (const text of ['"x"', '"y"']) expect((await next(aside)).content.toString()).toBe(text)
    await bridge.close()
    expect(await withChannel((channel) => channel.get(aside))).toBe(false)
    expect(bridge.moved).toBe(3)
  })

  test.each([
    ['large', 'x'.repeat(600_000), {}, /RabbitMQ allows 500000/],
    ['long', 1, { type: 'é'.repeat(200) }, /at most 255 bytes/],
    ['odd', 1, { headers: { 'amqp-timestamp': 'noon' } }, /serializable as AMQP headers/],
  ])('gives up a job that is too %s for RabbitMQ, and goes on', async (name, data, options, reason) => {
    await declare(name)
    const from = althing.queues.open(name)
    const poison = await from.add(data, options)
    await from.add(2, { id: 'good' })
    await using _ = await althing.queues.bridge({
      from,
      to: rabbit(broker.url, { queue: name }),
      concurrency: 1,
    })
    await expect(poison.result()).rejects.toThrow(reason)
    expect((await next(name)).properties.messageId).toBe('good')
  })

  test.each([
    [{ from: 'nowhere', login: '' }, 'not-found', /queue nowhere of RabbitMQ at amqp:.* does not exist/],
    [{ from: 'in', login: 'someone:wrong@' }, 'unauthenticated', /refuses the connection/],
  ])('says at once what is wrong with %o', async ({ from, login }, code, message) => {
    const url = broker.url.replace('//', `//${login}`)
    const options = { from: rabbit(url, { queue: from }), to: althing.queues.open('a') }
    const error = await althing.queues.bridge(options).catch((thrown: unknown) => thrown)
    expect(error).toMatchObject({ code, message: expect.stringMatching(message) as string })
    expect(String(error)).not.toContain('wrong@')
  })

  test('is closed although RabbitMQ hangs, and the message stays', async () => {
    await declare('hanging')
    const queue = althing.queues.open('hanging')
    const options = { from: queue, to: rabbit(broker.url, { queue: 'hanging' }) }
    const bridge = await althing.queues.bridge(options)
    await broker.pause()
    await queue.add('x', { id: 'h1' })
    await eventually('it is under way', () => isAtWork('hanging'))
    await bridge.close()
    broker.resume()
    await using _ = await althing.queues.bridge(options)
    expect((await next('hanging')).properties.messageId).toBe('h1')
  })

  test('says why it waits during an alarm of RabbitMQ', { tags: 'long' }, async ({ onTestFinished }) => {
    const full = await RabbitServer.start('vm_memory_high_watermark.absolute = 1MB')
    onTestFinished(() => full.stop())
    const logged: string[] = []
    const logger = { log: (_: string, message: string) => void logged.push(message) }
    await using own = await open('memory:', { world: { ...althing.world, logger } })
    const from = own.queues.open('blocked')
    await using _ = await own.queues.bridge({ from, to: rabbit(full.url, { exchange: 'amq.fanout' }) })
    // RabbitMQ blocks only a connection that publishes after the alarm has begun.
    await eventually('it warns', async () => {
      await from.add('x')
      return logged.some((message) => message.includes('has blocked publishing'))
    })
  })

  test('loses nothing in either direction when RabbitMQ is killed', { tags: 'long' }, async () => {
    const count = 10_000
    await declare('arrivals', 'departures')
    const arrivals = althing.queues.open<number>('arrivals')
    const departures = althing.queues.open<number>('departures')
    await departures.addMany(upTo(count).map((data) => ({ data, id: `d${data}` })))
    await send(
      'arrivals',
      upTo(count).map((i) => [String(i), { messageId: `a${i}` }]),
    )
    const coming = await althing.queues.bridge({
      from: rabbit(broker.url, { queue: 'arrivals' }),
      to: arrivals,
    })
    const going = await althing.queues.bridge({
      from: departures,
      to: rabbit(broker.url, { queue: 'departures' }),
    })
    await eventually('both are under way', () => Math.min(coming.moved, going.moved) > 500)
    await broker.kill()
    expect(Math.min(coming.moved, going.moved)).toBeLessThan(count)
    await broker.restart()
    expect((await numbersOf(arrivals, count)).length).toBe(count)
    // RabbitMQ does not look at ids: it has those twice whose confirmation was lost.
    expect((await numbersIn('departures', count)).length).toBeLessThanOrEqual(count + 100)
    await Promise.all([coming.close(), going.close()])
  })

  test('loses nothing in either direction when the bridge is killed', { tags: 'long' }, async () => {
    const count = 3_000
    await declare('landings', 'starts')
    const url = `file:${scratchFolder('bridge')}`
    {
      await using store = await open(url)
      await store.queues.open('starts').addMany(upTo(count).map((data) => ({ data, id: `s${data}` })))
    }
    await send(
      'landings',
      upTo(count).map((i) => [String(i), { messageId: `l${i}` }]),
    )
    const left = async (queue: string) =>
      (await withChannel((channel) => channel.checkQueue(queue))).messageCount
    const bridge = (...args: string[]) =>
      Child.command(['queues', 'bridge', broker.url, ...args, '--url', url])

    const landing = bridge('landings', '--to', 'landings')
    await eventually('it lands', async () => (await left('landings')) < count - 300)
    await landing.kill()
    const starting = bridge('starts', '--from', 'starts')
    await eventually('it starts', async () => (await left('starts')) > 300)
    await starting.kill()
    expect(await left('starts')).toBeLessThan(count)

    await using store = await open(url)
    await using _coming = await store.queues.bridge({
      from: rabbit(broker.url, { queue: 'landings' }),
      to: store.queues.open('landings'),
    })
    await using _going = await store.queues.bridge({
      from: store.queues.open('starts'),
      to: rabbit(broker.url, { queue: 'starts' }),
    })
    expect((await numbersOf(store.queues.open('landings'), count)).length).toBe(count)
    expect((await numbersIn('starts', count)).length).toBeLessThanOrEqual(count + 100)
  })
})

if (unavailable !== undefined) test('a bridge to RabbitMQ', ({ skip }) => skip(unavailable))

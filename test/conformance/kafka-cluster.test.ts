// Three brokers, with three replicas and min.insync.replicas=2.
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { open } from '../../src/blocks/althing.ts'
import { plugin as checkKafka } from '../../src/blocks/topics/adapters/kafka/kafka-checks.ts'
import { kafkaCapabilities } from '../../src/blocks/topics/adapters/kafka/kafka-topics.ts'
import { openKafkaLog } from '../../src/blocks/topics/adapters/kafka/open-kafka-log.ts'
import { all } from '../../src/blocks/topics/changed-log.test-support.ts'
import { collect, numbers, sorted } from '../../src/blocks/topics/topic-bed.test-support.ts'
import { pause } from '../../src/core/contracts/waiting.ts'
import { world } from '../engines/kafka-operator.ts'
import { KafkaServers, kafkaUnavailable } from '../engines/servers/kafka-servers.ts'
import { waitFor } from '../levels/wait-for.ts'
import { describeLogConformance } from './register.ts'

let servers: KafkaServers

async function untilInSync(): Promise<void> {
  await waitFor(async () => {
    await pause(world, 500)
    expect(await checkKafka(servers.url, world)).toMatchObject([{ severity: 'ok' }])
  })
}

describe.runIf(kafkaUnavailable() === undefined)('three brokers', { tags: 'long' }, () => {
  beforeAll(async () => {
    servers = await KafkaServers.start({ brokers: 3 })
  })
  afterAll(() => servers.stop())

  describeLogConformance('Kafka', { capabilities: kafkaCapabilities }, async () => ({
    world,
    open: () => openKafkaLog(world, { url: servers.url, timeoutMs: 60_000 }),
    [Symbol.asyncDispose]: () => Promise.resolve(),
  }))

  test('every partition of a new topic takes an append at once', async () => {
    const log = await openKafkaLog(world, { url: servers.url, timeoutMs: 60_000 })
    onTestFinished(() => log.close())
    await log.create({ name: 'wide', partitions: 48 })
    const records = [{ value: Buffer.from('first') }]
    const appends = numbers(0, 48).map((partition) => log.append({ topic: 'wide', partition }, { records }))
    expect((await Promise.allSettled(appends)).filter(({ status }) => status === 'rejected')).toEqual([])
  })

  test('each broker is killed under load: acknowledged messages are stored once, and transactions copy them once', async ({
    annotate,
  }) => {
    await using althing = await open('memory:', { log: servers.url, timeout: '1m' })
    const input = althing.topics.open<number>('input', { partitions: 3, partitioner: 'round-robin' })
    const output = althing.topics.open<number>('output', { partitions: 3 })
    const acknowledged = new Map<string, number>()
    const load = { sent: 0, isOver: false }
    const publishing = numbers(0, 4).map(async () => {
      while (!load.isOver) {
        const batch = numbers(load.sent, (load.sent += 30))
        const stored = await input.publishMany(batch.map((data) => ({ data })))
        stored.forEach(({ partition, offset }, i) =>
          acknowledged.set(`${partition}/${offset}`, batch[i] as number),
        )
        await pause(world, 50)
      }
    })
    const consumer = input.consume('copier', { commit: 'manual', batchSize: 5_000 })
    // A failed transaction's batch comes again.
    collect(consumer.batches(), (batch) =>
      consumer
        .transaction(batch, (tx) => batch.messages.forEach(({ data }) => tx.publish(output, data)))
        .catch(() => {}),
    )
    const copied = collect(output.read())
    const progress = (before = load.sent): Promise<void> =>
      waitFor(() => expect(copied.length).toBeGreaterThan(before + 500))
    for (const broker of numbers(0, 3)) {
      await progress()
      await servers.kill(broker)
      await progress()
      await servers.revive(broker)
      await untilInSync()
    }
    load.isOver = true
    await Promise.all(publishing)
    const stored = await all(input.read({ until: 'end' }))
    expect(sorted(stored)).toEqual(numbers(0, load.sent))
    expect(
      stored.filter(({ partition, offset, data }) => acknowledged.get(`${partition}/${offset}`) !== data),
    ).toEqual([])
    await waitFor(async () => expect(await input.lag('copier')).toMatchObject({ total: 0 }))
    expect(sorted(await all(output.read({ until: 'end' })))).toEqual(numbers(0, load.sent))
    await annotate(`${load.sent} messages`)
  })
})

import { describe, expect, test } from 'vitest'
import { kafkaCapabilities, openKafkaLog } from '../../src/blocks/topics/adapters/kafka/open-kafka-log.ts'
import { open } from '../../src/blocks/althing.ts'
import { NodeLogger } from '../../src/world/logger.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'
import { describeLogConformance, describeUntested } from './register.ts'

/** Brokers of your own: Debian has no package of Kafka. The tests make and remove topics with random names. */
const url = process.env['ALTHING_TEST_KAFKA']
const world = createNodeWorld({ dataFolder: '.', logger: new NodeLogger('error') })

if (url !== undefined) {
  describeLogConformance('Kafka', { capabilities: kafkaCapabilities }, async () => ({
    world,
    open: () => openKafkaLog(world, { url, timeoutMs: 30_000 }),
    [Symbol.asyncDispose]: () => Promise.resolve(),
  }))

  describe('topics on Kafka', () => {
    test('a group moves each message to another topic once, in transactions, through a change of consumer', async () => {
      await using althing = await open('memory:', { log: url, timeout: '30s' })
      const name = Buffer.from(world.random.bytes(6)).toString('hex')
      const orders = althing.topics.topic<number>(`${name}-orders`, {
        partitions: 2,
        partitioner: 'round-robin',
      })
      const invoices = althing.topics.topic<number>(`${name}-invoices`, { partitions: 2 })
      const numbers = Array.from({ length: 20 }, (_, n) => n)
      await orders.publishMany(numbers.map((data) => ({ data })))
      for (let consumers = 0; consumers < 2; consumers++) {
        await using consumer = orders.consume(name, { from: 'start', commit: 'manual' })
        let count = 0
        for await (const message of consumer) {
          await consumer.transaction(message, (tx) => tx.publish(invoices, message.data))
          if (++count === 10) break
        }
      }
      const found = []
      for await (const { data } of invoices.read({ from: 'start', until: 'end' })) found.push(data)
      expect(found.toSorted((a, b) => a - b)).toEqual(numbers)
      await Promise.all([orders.remove(), invoices.remove()])
    })
  })
} else
  describeUntested('Kafka', 'ALTHING_TEST_KAFKA names no brokers (Debian has no package of Kafka)', 'log')

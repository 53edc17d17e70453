import { execFileSync } from 'node:child_process'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import type { Log } from '../../src/core/contracts/log.ts'
import { kafkaCapabilities, openKafkaLog } from '../../src/blocks/topics/adapters/kafka/open-kafka-log.ts'
import { open } from '../../src/blocks/althing.ts'
import { logConformance } from '../../src/testing/conformance/log-conformance.ts'
import { NodeLogger } from '../../src/world/logger.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'
import { KafkaMock, kafkaMockUnavailable } from '../engines/servers/kafka-mock.ts'
import { describeUntested } from './register.ts'

const world = createNodeWorld({ dataFolder: '.', logger: new NodeLogger('error') })
const unavailable = kafkaMockUnavailable()
let mock: KafkaMock

const openLog = (): Promise<Log> => openKafkaLog(world, { url: `kafka://${mock.brokers}`, timeoutMs: 60_000 })

/** The mock makes a topic at its first use, and cannot be asked to. */
async function withoutAdministration(): Promise<Log> {
  return Object.assign(await openLog(), { create: () => Promise.resolve(), remove: () => Promise.resolve() })
}

/** The cases that need no more than the mock has; `log-kafka.test.ts` has all. */
const cases = logConformance({ capabilities: kafkaCapabilities }).filter(
  ({ area, name }) =>
    ['records', 'reads'].includes(area) ||
    /^(sequences may|each producer|a signal ends|an append ends|close ends)/.test(name),
)

if (unavailable === undefined) {
  describe('the mock of Kafka keeps the log contract', () => {
    beforeAll(async () => {
      mock = await KafkaMock.start()
    })
    afterAll(() => mock.stop())

    for (const each of cases)
      test.concurrent(`${each.area}: ${each.name}`, () => each.run({ world, open: withoutAdministration }))

    test('another client reads what is appended, and its records are read', async () => {
      const kcat = (args: string[], input = ''): string =>
        execFileSync('kcat', ['-q', '-b', mock.brokers, '-t', 'shared', '-p', '1', ...args], {
          input,
          encoding: 'utf8',
        })
      const log = await openLog()
      try {
        const at = { topic: 'shared', partition: 1 }
        const records = [{ key: Buffer.from('k'), value: Buffer.from('ours'), headers: { by: 'althing' } }]
        await log.append(at, { records, compression: 'gzip', producer: { id: 'p', epoch: 0, sequence: 0 } })
        expect(kcat(['-C', '-c', '1', '-X', 'check.crcs=true', '-f', '%k %s %h'])).toBe('k ours by=althing')
        kcat(['-P', '-H', 'by=first', '-H', 'by=kcat'], 'theirs\n')
        const [theirs] = (await log.read(at, { offset: 1 })).records
        expect(theirs).toMatchObject({
          offset: 1,
          key: undefined,
          value: Buffer.from('theirs'),
          headers: { by: 'kcat' },
        })
      } finally {
        await log.close()
      }
    })

    test('a transaction sends its records, its offset and its end, of which the mock keeps the records', async () => {
      const log = await openLog()
      try {
        const at = { topic: 'invoices', partition: 0 }
        const writer = await log.native?.writer('billing', { topic: 'orders', partition: 0 })
        for (const value of ['1', '2'])
          await writer?.commit([{ ...at, records: [{ value: Buffer.from(value) }] }], Number(value))
        expect((await log.read(at, { offset: 1 })).records).toMatchObject([{ value: Buffer.from('2') }])
      } finally {
        await log.close()
      }
    })

    test('the option log reaches it, and a request that it does not know is told as such', async () => {
      await using althing = await open('memory:', { log: `kafka://${mock.brokers}`, timeout: '1m' })
      await expect(althing.topics.list()).rejects.toMatchObject({ code: 'incompatible-peer' })
    })
  })
} else describeUntested('the mock of Kafka', unavailable, 'log')

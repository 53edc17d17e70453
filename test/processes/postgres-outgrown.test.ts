// `althing migrate` moves topics to Kafka and files to S3, while the store stays in PostgreSQL.
import { open } from 'althing'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { KafkaServers, kafkaUnavailable } from '../engines/servers/kafka-servers.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { S3Server, s3Login, s3Unavailable } from '../engines/servers/s3-server.ts'
import { dump, newDatabase, restore } from '../engines/restore/incidents.ts'
import { Child } from './support/child.ts'

let postgres: PostgresServer
const timeout = '1m'

const migrate = (...args: string[]) => run(['migrate', postgres.url, ...args])
const doctor = (url: string, places: Record<string, string>) => run(['doctor', '--url', url], places)

async function clone(): Promise<string> {
  const url = await newDatabase(postgres)
  restore(url, dump(postgres.url))
  return url
}

async function run(args: string[], places = {}): Promise<string> {
  const env = { ...places, AWS_ACCESS_KEY_ID: s3Login.user, AWS_SECRET_ACCESS_KEY: s3Login.password }
  const child = Child.command(args, { env })
  await child.ending()
  return child.lines.join('\n') + child.errors
}

describe.skipIf(postgresUnavailable())('from PostgreSQL', () => {
  beforeAll(async () => void (postgres = await PostgresServer.start()))
  afterAll(() => postgres.stop())

  test.skipIf(kafkaUnavailable())(
    'groups and event streams continue on Kafka, also after a second run',
    async () => {
      const kafka = await KafkaServers.start()
      onTestFinished(() => kafka.stop())
      const types = { paid: {} }
      await using before = await open(postgres.url, { timeout })
      const topic = before.topics.open('t')
      await topic.publishMany(
        ['a', 'b', 'c', 'd', 'e', 'f'].map((key) => ({ key, data: key.repeat(400_000) })),
      )
      await topic.trim({ offsets: { 0: 2 } })
      await topic.resetOffsets('g', { to: { offsets: { 0: 5 } } })
      for (let n = 0; n < 20; n++)
        await before.topics
          .events('e', { types })
          .append('a', [{ type: 'paid', data: n }], { expectedVersion: n })
      const running = topic.consume('running')
      const messages = running[Symbol.asyncIterator]()
      await messages.next()
      expect(await migrate(kafka.url, '--cut-over')).toContain('the topic t is in use')
      await messages.return!()
      await running.close()
      const job = await before.streams.run('j', (flow) => flow.from(topic).to(before.topics.open('out')))
      await job.close()
      expect(await migrate(kafka.url, '--cut-over')).toContain('althing streams remove')
      await before.streams.remove('j')
      await before.topics.open('out').remove()
      await using early = await open(await clone(), { log: kafka.url, timeout })
      await expect(early.topics.open('t').publish('early')).rejects.toThrow("hides the topic 't'")
      await using platform = await open('memory:', { log: kafka.url, timeout })
      const prepared = platform.topics.open('t', { retention: { time: '1h' } })
      await prepared.describe()
      expect(await migrate(kafka.url, '--dry-run')).toMatch(
        /Would move 2 topics[^]*SQL transactions[^]*t has a shorter retention/,
      )
      expect(await migrate(kafka.url, '--cut-over')).toContain('Moved 2 topics with 24 messages')
      expect(JSON.stringify(await prepared.describe())).toContain('3600000')
      await expect(topic.publish('late')).rejects.toThrow(`moved to ${kafka.url}`)
      expect(await migrate(kafka.url, '--cut-over')).toContain('already has a topic')
      expect(await migrate(kafka.url, '--cut-over', '--replace')).toContain('Moved 2 topics')
      expect(await doctor(await clone(), { ALTHING_LOG_URL: kafka.url })).toMatch(/PROBLEM.*another copy/)
      expect(await doctor(postgres.url, { ALTHING_LOG_URL: kafka.url })).not.toContain("the store's log")
      // A deploy without the option `log` must leave the group's offset alone.
      await expect(topic.consume('g')[Symbol.asyncIterator]().next()).rejects.toThrow('moved to')

      await using after = await open(postgres.url, { log: kafka.url, timeout })
      await after.topics.open('t').publish('only on Kafka')
      expect(await migrate(kafka.url, '--cut-over', '--replace')).toContain('would delete its newer messages')
      await postgres.query(
        'set search_path = althing; truncate log_topics, log_partitions, log_batches, log_producers',
      )
      await using consumer = after.topics.open('t').consume('g')
      const moved = consumer[Symbol.asyncIterator]()
      expect((await moved.next()).value).toMatchObject({ key: 'f', offset: 3 })
      await moved.return!()
      const fold = { initial: () => 0, apply: (count: number) => count + 1 }
      const events = after.topics.events('e', { types })
      await events.execute('a', fold, (data) => [{ type: 'paid', data }])
      expect(await events.load('a', fold)).toEqual({ state: 21, version: 21 })
    },
  )

  test.skipIf(s3Unavailable('minio'))(
    'files continue on S3, with those written between two runs',
    async () => {
      const s3 = await S3Server.startMinio()
      onTestFinished(() => s3.stop())
      const url = s3.url('moved')
      await using before = await open(postgres.url, { timeout })
      await before.files.write('/early', 'x'.repeat(2_000_000))
      expect(await migrate(url)).toContain('To finish')
      await before.files.write('/late', 'y')
      await before.close()
      expect(await migrate(url, '--cut-over')).toContain('From now on')
      expect(await doctor(await clone(), { ALTHING_BLOBS_URL: url })).toMatch(/WARNING.*another copy/)
      expect(await doctor(postgres.url, { ALTHING_BLOBS_URL: url })).not.toContain("the store's blobs")
      const empty = s3.url('empty')
      expect(await doctor(postgres.url, { ALTHING_BLOBS_URL: empty })).toMatch(
        /PROBLEM.*none of their contents/,
      )
      expect(await migrate(empty, '--cut-over')).toContain('only an outdated copy')
      await using late = await open(postgres.url, { timeout })
      await expect(late.files.write('/lost', 'z')).rejects.toThrow('moved to s3://')
      await postgres.query(
        'set search_path = althing; truncate blob_keys, blob_contents, blob_chunks, blob_uploads, blob_parts',
      )
      await using after = await open(postgres.url, { blobs: { url, ...s3Login }, timeout })
      expect([(await after.files.read('/early')).length, (await after.files.read('/late')).length]).toEqual([
        2_000_000, 1,
      ])
    },
  )
})

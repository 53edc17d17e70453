import { open } from 'althing'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { KafkaServers, kafkaUnavailable, runWithKafka } from '../engines/servers/kafka-servers.ts'
import { Child, fixture, killAllChildren } from './support/child.ts'
import { eventually, pause } from './support/eventually.ts'
import { NodeCluster, world } from './support/node-cluster.ts'

afterAll(() => killAllChildren())

test.skipIf(kafkaUnavailable() !== undefined)(
  "a stream job on Kafka counts each event once for Java's read-committed consumer, while its processes are killed and frozen",
  async () => {
    const [cluster, kafka] = await Promise.all([NodeCluster.startInsecure(1), KafkaServers.start()])
    onTestFinished(async () => void (await Promise.all([cluster.stop(), kafka.stop()])))
    await using althing = await open(cluster.url, { log: kafka.url, timeout: '1m' })
    const numbers = althing.topics.open<number>('numbers', { partitions: 2 })
    const start = (fault: string) =>
      Child.script(fixture('kafka-stream-worker'), [cluster.url, kafka.url, fault])
    let published = 0
    const feedUntil = (what: string, isSo: () => boolean | Promise<boolean>) =>
      eventually(what, async () => {
        await numbers.publishMany(Array.from({ length: 50 }, () => ({ data: published++ })))
        return await isSo()
      })
    const counted = async (): Promise<number> => {
      const totals = [0, 1, 2, 3, 4].map((key) => althing.streams.state<number>('counts', 'n', key))
      return (await Promise.all(totals)).reduce<number>((sum, total = 0) => sum + total, 0)
    }
    const feedUntilCounted = (): Promise<unknown> => {
      const due = published + 1
      return feedUntil('the job has caught up', async () => (await counted()) >= due)
    }

    // Each is alone, and dies with a transaction open or with one whose end it has just sent.
    for (const fault of ['killed before', 'killed after', 'killed before', 'killed after']) {
      const worker = start(fault)
      await feedUntil(fault, () => !worker.isRunning)
      expect(worker.events, worker.errors).toContainEqual({ fault })
    }
    // This one wakes when another has taken over, and goes on to end its transaction.
    const frozen = start('frozen before')
    await feedUntil('it is frozen', () => frozen.events.some((event) => 'fault' in event))
    let other = start('none')
    await feedUntilCounted()
    frozen.signal('SIGCONT')
    for (let kills = 0; kills < 3; kills++) {
      await other.event({ hasJoined: true })
      await feedUntilCounted()
      await numbers.publishMany(Array.from({ length: 500 }, () => ({ data: published++ })))
      await pause(world.random.integer(0, 200))
      await other.kill()
      other = start('none')
    }
    await eventually('all is counted', async () => (await counted()) >= published)
    await althing.streams.savepoint('counts', 'end', { stop: true })

    const output = await runWithKafka('test/engines/servers/KafkaDump.java', kafka.addresses.join(), 'counts')
    const lines = output.split('\n').map((line) => line.split(' '))
    const seenBy = (level: string) => lines.filter(([own]) => own === level)
    const due = Array.from({ length: published / 5 }, (_, i) => i + 1).join()
    for (const key of ['0', '1', '2', '3', '4'])
      expect(
        seenBy('read_committed')
          .flatMap(([, own, value]) => (own === key ? [value] : []))
          .join(),
      ).toBe(due)
    expect(seenBy('read_uncommitted').length, 'some results were aborted').toBeGreaterThan(published)
  },
)

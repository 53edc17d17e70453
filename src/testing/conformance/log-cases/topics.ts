import { strict as check } from 'node:assert'
import type { LogCases } from '../log-scene.ts'
import { conflictingChange, notFoundChange, notFoundRead } from '../refusals.ts'

/** Conformance cases for a log's topics. `scene.append` writes a record for each letter; `span` is `[start, end]`. */
export const topicCases: LogCases = {
  async 'topics are listed with their settings, in the order of their names'(scene) {
    await scene.topic({ name: 'b', partitions: 3, retentionMs: 3_600_000 })
    await scene.topic({ name: 'a', compact: false })
    await scene.topic({ name: 'Z' })
    check.deepEqual(await scene.topics(), [
      { name: `${scene.prefix}Z`, partitions: 1 },
      { name: `${scene.prefix}a`, partitions: 1 },
      { name: `${scene.prefix}b`, partitions: 3, retentionMs: 3_600_000 },
    ])
  },
  async 'every partition of a new topic is empty, and has offsets of its own'(scene) {
    const first = await scene.topic({ partitions: 3 })
    const last = { ...first, partition: 2 }
    const { start, highWatermark, open } = await scene.log.state(last)
    check.deepEqual([start, highWatermark, open], [0, 0, []])
    check.deepEqual(await scene.log.read(last, { offset: 0 }), { records: [], next: 0, highWatermark: 0 })
    check.deepEqual([await scene.append(first, 'ab'), await scene.append(last, 'c')], [0, 0])
    const middle = { ...first, partition: 1 }
    check.deepEqual(await Promise.all([first, middle, last].map((of) => scene.values(of))), ['ab', '', 'c'])
  },
  async 'creating a topic again changes its settings, and keeps its records'(scene) {
    const to = await scene.topic({ retentionMs: 3_600_000 })
    await scene.append(to, 'ab')
    const { retentionBySize } = scene.capabilities
    const settings = { retentionMs: 7_200_000, ...(retentionBySize && { retentionBytes: 2 ** 40 }) }
    await scene.topic(settings)
    check.deepEqual(await scene.topics(), [{ name: to.topic, partitions: 1, ...settings }])
    await scene.topic()
    check.deepEqual(await scene.topics(), [{ name: to.topic, partitions: 1 }])
    check.equal(await scene.values(to), 'ab')
  },
  async 'another number of partitions is a conflict'(scene) {
    const { topic } = await scene.topic({ partitions: 2 })
    for (const partitions of [1, 3])
      await conflictingChange(
        scene.topic({ partitions, retentionMs: 5_000 }),
        `recreating a topic of 2 partitions with ${partitions}`,
      )
    check.deepEqual(await scene.topics(), [{ name: topic, partitions: 2 }])
  },
  async 'several logs may create the same topic at once'(scene) {
    const settings = { name: `${scene.prefix}a`, partitions: 2 }
    const others = [await scene.open(), await scene.open()]
    await Promise.all([scene.topic({ partitions: 2 }), ...others.map((log) => log.create(settings))])
    const to = { topic: settings.name, partition: 1 }
    for (const log of others) await scene.append(to, 'a', {}, log)
    check.equal(await scene.values(to), 'aa')
  },
  async 'names that are nearly the same are different topics'(scene) {
    const longest = 'x'.repeat(199 - scene.prefix.length)
    const names = ['a', 'A', 'a.0', 'a-0', 'a.0.0', `${longest}1`, `${longest}2`]
    if (scene.capabilities.similarNames !== false) names.push('a_0')
    const topics = await Promise.all(names.map((name) => scene.topic({ name })))
    for (const [n, to] of topics.entries()) check.equal(await scene.append(to, String(n)), 0, to.topic)
    for (const [n, of] of topics.entries()) check.equal(await scene.values(of), String(n), of.topic)
    check.equal((await scene.topics()).length, names.length)
    if (scene.capabilities.similarNames === false)
      await conflictingChange(
        scene.topic({ name: 'a_0' }),
        'creating topic a_0, which this engine cannot tell from a.0,',
      )
  },
  async 'a topic or partition that does not exist is not found, and is not made'(scene) {
    const { log } = scene
    const { topic } = await scene.topic({ partitions: 2 })
    const missing = `${scene.prefix}missing`
    for (const at of [
      { topic: missing, partition: 0 },
      { topic, partition: 2 },
    ]) {
      await notFoundChange(scene.append(at, 'a'), 'append')
      await notFoundChange(log.trim(at, 0), 'trim')
      await notFoundRead(log.read(at, { offset: 0, waitMs: 600_000 }), 'read')
      await notFoundRead(log.state(at), 'state')
      await notFoundRead(log.offsetAt(at, 0), 'offsetAt')
    }
    await notFoundChange(log.remove(missing), 'remove')
    check.deepEqual(await scene.topics(), [{ name: topic, partitions: 2 }])
  },
  async 'a removed topic is gone, and a new one of its name begins at 0'(scene) {
    const to = await scene.topic({ partitions: 2 })
    const kept = await scene.topic({ name: 'a.b' })
    await scene.append(kept, 'k')
    await scene.append(to, 'abc')
    await scene.log.trim(to, 1)
    await scene.log.remove(to.topic)
    check.deepEqual(await scene.topics(), [{ name: kept.topic, partitions: 1 }])
    await notFoundRead(scene.log.state(to), 'state() on a removed topic')
    await scene.topic()
    check.deepEqual(await scene.span(to), [0, 0])
    check.equal(await scene.append(to, 'd'), 0)
    check.deepEqual([await scene.values(to), await scene.values(kept)], ['d', 'k'])
    await notFoundRead(
      scene.log.state({ ...to, partition: 1 }),
      'state() on a partition that only the removed topic had',
    )
  },
  async 'a log that has used a topic follows when another makes it anew'(scene) {
    const to = await scene.topic()
    const producer = { id: 'p', epoch: 0, sequence: 1 }
    await scene.append(to, 'abc', { producer })
    await scene.values(to)
    const other = await scene.open()
    await other.remove(to.topic)
    await other.create({ name: to.topic, partitions: 1 })
    await scene.append(to, 'd', {}, other)
    check.equal(await scene.append(to, 'ef', { producer: { ...producer, sequence: 2 } }), 1)
    check.equal(await scene.values(to), 'def')
  },
}

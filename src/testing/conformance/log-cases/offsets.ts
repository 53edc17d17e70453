import { strict as check } from 'node:assert'
import type { Partition } from '../../../core/contracts/log.ts'
import { type LogCases, type LogScene, textOf } from '../log-scene.ts'
import { bytesOf } from '../plain.ts'
import { compactedRead, conflictingChange, futureChange, invalidChange } from '../refusals.ts'

/** How far the server's clock may differ from the test's. */
const maxSkewMs = 600_000

async function compactedAt(scene: LogScene, of: Partition, offset: number, start: number): Promise<void> {
  const { details } = await compactedRead(scene.log.read(of, { offset }), 'a read before the start')
  check.equal(details?.['start'], start)
}

/** Conformance cases for a log's offsets. `scene.append` writes a record for each letter; `span` is `[start, end]`. */
export const offsetCases: LogCases = {
  async 'an offset by time gives all records of that time or later, and no earlier one'(scene) {
    const to = await scene.topic()
    check.equal(await scene.log.offsetAt(to, 0), 0)
    for (const batch of ['ab', 'c', 'def', 'g', 'h']) {
      await scene.append(to, batch)
      await scene.sleep(3)
    }
    const records = await scene.records(to)
    const times = new Set(records.map(({ timeMs }) => timeMs))
    check.ok(times.size > 1, 'later appends have later times')
    for (const timeMs of times) {
      check.ok(Math.abs(timeMs - scene.world.clock.wallMs()) < maxSkewMs, `${timeMs} is about now`)
      for (const asked of [timeMs - 1, timeMs, timeMs + 1]) {
        const expected = records.find((record) => record.timeMs >= asked)?.offset ?? 8
        check.equal(await scene.log.offsetAt(to, asked), expected)
      }
    }
    await scene.log.trim(to, 4)
    check.equal(
      await scene.log.offsetAt(to, 0),
      4,
      'offsetAt() never returns an offset before the start of the partition',
    )
  },
  async 'trim makes any offset the start, also inside a batch'(scene) {
    const to = await scene.topic()
    for (const batch of ['abc', 'def', 'g']) await scene.append(to, batch)
    for (const start of [1, 3, 5]) {
      await scene.log.trim(to, start)
      check.deepEqual(await scene.span(to), [start, 7])
      check.equal(await scene.values(to), 'abcdefg'.slice(start))
      await compactedAt(scene, to, start - 1, start)
    }
  },
  async 'a trim before the start changes nothing, and one past the end is refused'(scene) {
    const to = await scene.topic()
    await scene.log.trim(to, 0)
    await scene.append(to, 'abc')
    for (const offset of [2, 2, 1, 0]) await scene.log.trim(to, offset)
    await futureChange(scene.log.trim(to, 4), 'a trim past the end')
    check.deepEqual(await scene.span(to), [2, 3])
  },
  async 'offsets go on after all records are trimmed'(scene) {
    const to = await scene.topic()
    await scene.append(to, 'abc')
    await scene.log.trim(to, 3)
    check.deepEqual([await scene.span(to), await scene.values(to)], [[3, 3], ''])
    check.equal(await scene.log.offsetAt(to, 0), 3)
    check.equal(await scene.append(to, 'd', {}, await scene.open()), 3)
    check.equal(await scene.values(to), 'd')
  },
  'restored records keep their offsets and times': {
    proves: 'restores-offsets',
    async play(scene) {
      const to = await scene.topic()
      const far = 2 ** 52 - 5
      check.equal(await scene.append(to, 'ab', { original: { offset: 10, timeMs: 1_000 } }), 10)
      check.equal(await scene.append(to, 'c', { original: { offset: 12, timeMs: 2_000 } }), 12)
      check.equal(await scene.append(to, 'd', { original: { offset: far, timeMs: 3_000 } }), far)
      const again = scene.append(to, 'x', { original: { offset: far, timeMs: 3_000 } })
      await conflictingChange(again, 'restoring a record at an offset that is already in use')
      const read = (await scene.records(to)).map(({ offset, timeMs }) => `${offset}@${timeMs}`)
      check.deepEqual(read, ['10@1000', '11@1000', '12@2000', `${far}@3000`])
      check.equal(await scene.append(to, 'e'), far + 1)
      check.equal(await scene.values(to, 500), 'de', 'a read from inside a gap')
      check.equal(await scene.values(to, await scene.log.offsetAt(to, 1_001)), 'cde')
    },
  },
}

export const retentionCases: LogCases = {
  'records that are too old go, although nobody writes': {
    needs: 'prompt-upkeep',
    async play(scene) {
      const kept = await scene.topic({ name: 'kept', retentionMs: 3_600_000 })
      const to = await scene.topic({ retentionMs: 100 })
      await scene.append(kept, 'k')
      await scene.append(to, 'abc')
      await scene.eventually('expired records are deleted', async () => (await scene.span(to))[0] === 3)
      await compactedAt(scene, to, 0, 3)
      check.equal(await scene.append(to, 'd', {}, await scene.open()), 3)
      check.equal(await scene.values(kept), 'k')
    },
  },
  'the oldest records go when a partition is too large': {
    proves: 'retention-by-size',
    needs: 'prompt-upkeep',
    async play(scene) {
      const to = await scene.topic({ retentionBytes: 300_000 })
      const records = [{ value: scene.world.random.bytes(100_000) }]
      await scene.eventually('the oldest records are deleted', async () => {
        await scene.log.append(to, { records })
        await scene.sleep(20)
        return (await scene.span(to))[0] > 0
      })
      const [start, end] = await scene.span(to)
      check.ok(start < end, 'the newest records are kept')
    },
  },
  'a compacted topic refuses a record without a key': {
    proves: 'compaction',
    async play(scene) {
      const to = await scene.topic({ compact: true })
      check.deepEqual(await scene.topics(), [{ name: to.topic, partitions: 1, compact: true }])
      const records = [{ key: bytesOf('k') }, { value: bytesOf('v') }]
      await invalidChange(
        scene.log.append(to, { records }),
        'writing a record without a key to a compacted topic',
      )
      check.deepEqual(await scene.span(to), [0, 0])
    },
  },
  'compaction keeps the newest record of each key, at its offset': {
    proves: 'compaction',
    needs: 'prompt-upkeep',
    async play(scene) {
      const to = await scene.topic({ compact: true })
      const record = (key: string, value: string) => ({ key: bytesOf(key), value: bytesOf(value) })
      const records = [record('a', '1'), record('b', '1'), record('c', '1'), record('a', '2')]
      await scene.log.append(to, { records: [...records, { key: bytesOf('c') }] })
      const filler = [{ key: bytesOf('z'), value: scene.world.random.bytes(100_000) }]
      await scene.eventually('compaction deletes superseded records', async () => {
        await scene.log.append(to, { records: filler })
        await scene.sleep(20)
        const { records: first } = await scene.log.read(to, {
          offset: (await scene.span(to))[0],
          bytesMax: 1_000,
        })
        return first.every(({ offset }) => offset !== 0 && offset !== 2)
      })
      const kept = (await scene.records(to)).filter(({ offset }) => offset < 5)
      const texts = kept.map(({ offset, key, value }) => `${offset} ${textOf(key)}=${textOf(value)}`)
      check.deepEqual(texts, ['1 b=1', '3 a=2', '4 c=undefined'])
    },
  },
}

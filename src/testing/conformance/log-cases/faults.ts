import { strict as check } from 'node:assert'
import { type LogCases, type LogScene, textOf } from '../log-scene.ts'
import { bytesOf } from '../plain.ts'
import { staleChange } from '../refusals.ts'
import { CountedAppends } from './calls.ts'
import { stamped } from './stamps.ts'
import { MarkingProducer } from './transactions.ts'

const patient = { timeoutMs: 50_000 }

/** Three producers append during `fault` while a reader follows. Each record must be stored once, at its offset. */
export async function storedOnceThrough(scene: LogScene, fault: () => Promise<void>): Promise<void> {
  const to = await scene.topic()
  const expected: string[] = []
  const followed: (string | undefined)[] = []
  const state = { isOver: false }
  scene.atEnd(() => (state.isOver = true))
  const produce = async (id: string): Promise<void> => {
    for (let n = 0; !state.isOver; n++) {
      const values = [`${id}${n}.0`, `${id}${n}.1`]
      const records = values.map((value) => ({ value: bytesOf(value) }))
      const { offset = -1 } = await scene.log.append(to, { records, ...stamped(id, 0, n) }, patient)
      for (const [index, value] of values.entries()) expected[offset + index] = value
      await scene.sleep(0)
    }
  }
  const follow = async (): Promise<void> => {
    while (!state.isOver) {
      const { records } = await scene.log.read(to, { offset: followed.length, waitMs: 50 }, patient)
      for (const { value } of records) followed.push(textOf(value))
    }
  }
  const disturb = async (): Promise<void> => {
    await scene.eventually('appends begin', async () => expected.length > 6)
    await fault()
    const before = followed.length
    await scene.eventually(
      'appends and reads go on',
      async () => followed.length > before + 12,
      patient.timeoutMs,
    )
    state.isOver = true
  }
  await Promise.all([...['p', 'q', 'r'].map(produce), follow(), disturb()])
  const stored = (await scene.records(to)).map(({ value }) => textOf(value))
  check.deepEqual(stored, expected)
  check.deepEqual(followed, stored.slice(0, followed.length))
}

/** Conformance cases for a log engine under faults. A stamp is a producer's id, epoch and sequence on an append. */
export const faultCases: LogCases = {
  'topics, records, starts, stamps and transactions survive a restart': {
    proves: 'durable',
    needs: 'restart',
    async play(scene) {
      const { fencing, transactions } = scene.capabilities
      const to = await scene.topic({ partitions: 2, retentionMs: 3_600_000 })
      const second = { ...to, partition: 1 }
      const p = new MarkingProducer(scene, second)
      await scene.append(to, 'abc', stamped('p', 1, 1))
      await scene.log.trim(to, 1)
      if (transactions === 'markers') {
        await p.append('x', 1)
        await p.end(1, 'abort')
        await p.append('t', 2)
      }
      const before = [await scene.topics(), await scene.records(to)]
      await scene.restart()
      check.deepEqual([await scene.topics(), await scene.records(to)], before)
      if (fencing) {
        check.equal(await scene.append(to, 'abc', stamped('p', 1, 1)), 0)
        await staleChange(scene.append(to, 'x', stamped('p', 0, 2)), 'an append with an older producer epoch')
      }
      check.equal(await scene.append(to, 'd'), 3)
      check.equal(await scene.values(second), '')
      await p.end(2, 'commit')
      check.equal(await scene.values(second), transactions === 'markers' ? 't' : '')
    },
  },
  'stamped appends are stored once while connections break': {
    proves: 'idempotence',
    needs: 'cut',
    play: (scene) => storedOnceThrough(scene, () => scene.cutOften(5, 60)),
  },
  'stamped appends are stored once while the leader dies': {
    proves: 'idempotence',
    needs: 'failover',
    play: (scene) => storedOnceThrough(scene, () => scene.failover()),
  },
  'an append without a stamp is never stored twice while connections break': {
    needs: 'cut',
    async play(scene) {
      const appends = new CountedAppends(scene, await scene.topic())
      for (let n = 0; n < 4; n++) {
        await appends.append(scene.log, patient)
        const calls = Array.from({ length: 10 }, () => appends.append(scene.log, patient))
        await scene.sleep(n)
        scene.cut()
        await Promise.all(calls)
      }
      await appends.check(['unavailable', 'timeout'])
    },
  },
}

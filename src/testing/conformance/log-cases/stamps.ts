import { strict as check } from 'node:assert'
import type { AppendRequest } from '../../../core/contracts/log.ts'
import type { LogCases } from '../log-scene.ts'
import { staleChange } from '../refusals.ts'

/** A stamp names an append's producer, epoch and sequence, so that a log can refuse repeats and stale writers. */
export function stamped(id: string, epoch: number, sequence: number): Pick<AppendRequest, 'producer'> {
  return { producer: { id, epoch, sequence } }
}

/** Conformance cases for stamps. `scene.append` writes a record for each letter, and returns the first offset. */
export const stampCases: LogCases = {
  'an append that is repeated is stored once, and answered as the first time': {
    proves: 'idempotence',
    async play(scene) {
      const to = await scene.topic()
      await scene.append(to, 'a')
      check.equal(await scene.append(to, 'bc', stamped('p', 0, 0)), 1)
      await scene.append(to, 'd', stamped('q', 0, 0))
      check.equal(await scene.append(to, 'bc', stamped('p', 0, 0)), 1)
      const twice = [1, 2].map(() => scene.append(to, 'e', stamped('p', 0, 1)))
      check.deepEqual(await Promise.all(twice), [4, 4], 'also while the first is under way')
      check.equal(await scene.values(to), 'abcde')
    },
  },
  async 'sequences may have gaps, and begin anew with an epoch'(scene) {
    const to = await scene.topic()
    await scene.append(to, 'a', stamped('p', 3, 7))
    await scene.append(to, 'b', stamped('p', 3, 2 ** 50))
    await scene.append(to, 'c', stamped('p', 3, 2 ** 50 + 1))
    await scene.append(to, 'd', stamped('p', 2 ** 40, 0))
    check.equal(await scene.values(to), 'abcd')
  },
  async 'each producer and each partition has stamps of its own'(scene) {
    const to = await scene.topic({ partitions: 2 })
    const ids = ['p', 'P', '__proto__', 'a.b > *\r\n', '\u4e16'.repeat(200)]
    for (const each of [to, { ...to, partition: 1 }]) {
      for (const id of ids) await scene.append(each, 'a', stamped(id, 1, 1))
      check.equal(await scene.values(each), 'aaaaa')
    }
  },
  'a lower epoch or sequence is refused, from whichever log': {
    proves: 'fencing',
    async play(scene) {
      const to = await scene.topic()
      const other = await scene.open()
      await scene.append(to, 'a', stamped('p', 1, 5))
      await staleChange(scene.append(to, 'x', stamped('p', 1, 4)), 'an append with an older sequence number')
      await staleChange(
        scene.append(to, 'x', stamped('p', 0, 9), other),
        'an append with an older producer epoch',
      )
      check.equal(await scene.append(to, 'a', stamped('p', 1, 5), other), 0, 'a repeat by another log')
      await scene.append(to, 'b', stamped('p', 2, 0), other)
      await scene.append(to, 'c', stamped('q', 0, 0))
      await staleChange(scene.append(to, 'x', stamped('p', 1, 6)), 'an append with an older producer epoch')
      check.equal(await scene.values(to), 'abc')
    },
  },
  'a new topic knows no stamps of a removed one': {
    proves: 'fencing',
    async play(scene) {
      const to = await scene.topic()
      await scene.append(to, 'a', stamped('p', 5, 5))
      await scene.log.remove(to.topic)
      await scene.topic()
      await scene.append(to, 'b', stamped('p', 0, 0))
      check.equal(await scene.values(to), 'b')
    },
  },
}

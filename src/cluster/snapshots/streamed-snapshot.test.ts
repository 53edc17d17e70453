import { expect, test } from 'vitest'
import { SeededRandom } from '../../testing/world/seeded-random.ts'
import { NodeClock } from '../../world/clock.ts'
import { NodeTimers } from '../../world/timers.ts'
import { FailureLatch } from '../wal/failure-latch.ts'
import { blockBytesDefault } from './format.ts'
import { MemoryFiles } from './memory-files.ts'
import { SnapshotStore } from './snapshot-store.ts'
import { StreamedSnapshot } from './streamed-snapshot.ts'

const meta = { index: 7, term: 2, configuration: { voters: [1] } }
const timers = new NodeTimers(new NodeClock())
const readBytes = 50_000

test.each([0, 1, blockBytesDefault, 3 * blockBytesDefault + 1])(
  '%i bytes are streamed as their file would be',
  async (size) => {
    const content = new SeededRandom(size).bytes(size)
    const chunks = [content.subarray(0, 1_000), content.subarray(1_000)]
    const store = new SnapshotStore(new MemoryFiles(), 'group', new FailureLatch('group'))
    await store.save(meta, chunks)
    const file = (await store.open()) ?? expect.fail()
    const streamed = new StreamedSnapshot(timers, meta, chunks, readBytes)
    for (let offset = 0; offset < streamed.size; offset += readBytes) {
      for (const from of [offset, Math.max(0, offset - readBytes)])
        expect(Buffer.compare(await streamed.read(from, readBytes), await file.read(from, readBytes))).toBe(0)
    }
    expect(streamed.size).toBe(file.size)
    if (size > blockBytesDefault)
      await expect(streamed.read(0, 1)).rejects.toMatchObject({ code: 'unavailable' })
  },
)

import { expect, test } from 'vitest'
import { AlthingError, type ErrorCode } from '../contracts/errors.ts'
import type { WatchBatch } from '../contracts/store.ts'
import { WatchStream } from '../../cluster/store/watch-stream.ts'
import { untilClosed } from './until-closed.ts'

const batch: WatchBatch = { kind: 'progress', revision: 7 }

function watched(): { watch: WatchStream; end: (code: ErrorCode) => void } {
  const watch = new WatchStream({ resume: () => {}, stop: () => {} })
  return { watch, end: (code) => watch.fail(new AlthingError(code, code)) }
}

test('the end of the store ends the loop, also where it waits for the next change', async () => {
  const { watch, end } = watched()
  const reader = untilClosed(watch)
  watch.push(batch)
  expect(await reader.next()).toEqual({ done: false, value: batch })
  const pending = reader.next()
  end('closed')
  expect(await pending).toEqual({ done: true, value: undefined })
})

test('what was reported before is read first', async () => {
  const { watch, end } = watched()
  watch.push(batch)
  end('closed')
  const seen: WatchBatch[] = []
  for await (const each of untilClosed(watch)) seen.push(each)
  expect(seen).toEqual([batch])
})

test('a watch that is lost otherwise says why', async () => {
  const { watch, end } = watched()
  const pending = untilClosed(watch).next()
  end('node-failed')
  await expect(pending).rejects.toMatchObject({ code: 'node-failed' })
})

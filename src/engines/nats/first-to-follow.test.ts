import { expect, test, vi } from 'vitest'
import { AlthingError } from '../../core/contracts/errors.ts'
import { firstToFollow } from './first-to-follow.ts'
import type { LogHandler } from './shared-log.ts'

const message = { sequence: 1, timeMs: 1, data: new Uint8Array() }
const timeout = new AlthingError('timeout', 'no answer')

/** After so many readers have been started without an answer. */
function silentReaders(count: number) {
  let due: (() => void) | undefined
  const after = (_: number, callback: () => void) => {
    due = callback
    return { cancel: () => (due = undefined) }
  }
  const readers: LogHandler[] = []
  const stopped = new Set<number>()
  const follow = (reader: LogHandler) => {
    const number = readers.push(reader) - 1
    return () => void stopped.add(number)
  }
  const handler = { following: vi.fn(), message: vi.fn(), ended: vi.fn() }
  const stop = firstToFollow({ after }, follow, handler)
  for (let more = 1; more < count; more++) due?.()
  return { readers, stopped, handler, stop, isWaiting: () => due !== undefined }
}

test('a consumer on a dead server does not hold up the next one', () => {
  const { readers, stopped, handler, isWaiting } = silentReaders(3)
  readers[1]?.message(message)
  readers[1]?.following()
  expect(handler.message).toHaveBeenCalledExactlyOnceWith(message)
  expect(handler.following).toHaveBeenCalledOnce()
  expect([[...stopped], isWaiting()]).toEqual([[0, 2], false])
  readers[1]?.ended(timeout)
  expect(handler.ended).toHaveBeenCalledExactlyOnceWith(timeout)
})

test('a slow consumer counts though its rival is refused', () => {
  const { readers, stopped, handler } = silentReaders(2)
  readers[1]?.ended(new AlthingError('no-space', 'too many consumers'))
  readers[0]?.following()
  expect(handler.ended).not.toHaveBeenCalled()
  expect(handler.following).toHaveBeenCalledOnce()
  expect(stopped.has(0)).toBe(false)
})

test('all readers end when the first gives up', () => {
  const { readers, stopped, handler, isWaiting } = silentReaders(3)
  readers[0]?.ended(timeout)
  expect(handler.ended).toHaveBeenCalledExactlyOnceWith(timeout)
  expect([[...stopped], isWaiting()]).toEqual([[1, 2], false])
})

test('all readers end when the caller stops', () => {
  const { stopped, stop, isWaiting } = silentReaders(2)
  stop()
  expect([[...stopped], isWaiting()]).toEqual([[0, 1], false])
})

import { expect, onTestFinished, test, vi } from 'vitest'
import { Beat } from './beat.ts'

test('a busy worker starts frames together and in order, and an idle one at once', () => {
  vi.useFakeTimers({ now: 4 })
  onTestFinished(() => void vi.useRealTimers())
  const beat = new Beat()
  const [started, flushed]: [number[], number[]] = [[], []]
  const send = (frame: number) =>
    beat.start(5, () => {
      started.push(frame)
      beat.flush(() => flushed.push(frame))
    })
  const frames = Array.from({ length: 20 }, (_, i) => i)
  for (const frame of frames) send(frame)
  expect(started).toHaveLength(7)
  vi.advanceTimersByTime(11)
  expect([started, flushed]).toEqual([frames, frames])
  vi.advanceTimersByTime(1_000)
  send(20)
  expect(started).toHaveLength(21)
})

test('only a busy worker gathers sign-ins', async () => {
  vi.useFakeTimers({ now: 4 })
  onTestFinished(() => void vi.useRealTimers())
  const beat = new Beat()
  expect(beat.nextReads('signIns')).toBeUndefined()
  for (let frame = 0; frame < 10; frame++) beat.start(5, () => {})
  const startedAt: number[] = []
  for (let i = 0; i < 5; i++) {
    void beat.nextReads('signIns')?.then(() => startedAt.push(Date.now()))
    await vi.advanceTimersByTimeAsync(25)
  }
  expect(startedAt).toEqual([60, 60, 60, 120, 120])
})

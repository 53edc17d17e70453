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

test('a backlog starts in slices and in order, and only frames that waited three seconds are shed', async () => {
  let nowMs = 0
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => nowMs)
  onTestFinished(() => clock.mockRestore())
  const beat = new Beat(3_000)
  for (let frame = 0; frame < 10; frame++) beat.start(5, () => {})
  const shed: boolean[] = []
  const flushedAt = new Set<number>()
  const send = () =>
    beat.start(5, (isShed) => {
      shed.push(isShed)
      if (!isShed) nowMs += 20
      beat.flush(() => flushedAt.add(nowMs))
    })
  for (let frame = 0; frame < 200; frame++) send()
  await expect.poll(() => shed.length).toBe(200)
  expect([shed.lastIndexOf(false), shed.indexOf(true), flushedAt.size]).toEqual([150, 151, 151])
  send()
  expect(shed.slice(200)).toEqual([false])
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

function busyBeat() {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const beat = new Beat()
  for (let frame = 0; frame < 10; frame++) beat.start(5, () => {})
  const [inFlight, shed]: [(() => void)[], number[]] = [[], []]
  const send = (frames: number, requests: number) => {
    for (let frame = 0; frame < frames; frame++)
      beat.start(requests, (isShed) => {
        if (isShed) shed.push(frame)
        else for (let i = 0; i < requests; i++) inFlight.push(beat.inFlight.enter())
      })
  }
  return { inFlight, shed, send }
}

test('a burst keeps 500 requests in flight, and none is shed', () => {
  const { inFlight, shed, send } = busyBeat()
  send(100, 100)
  for (let round = 0; round < 20; round++) {
    vi.advanceTimersByTime(100)
    expect(inFlight).toHaveLength(500)
    for (const leave of inFlight.splice(0)) leave()
  }
  expect(shed).toEqual([])
})

test('requests that hang make room for others', () => {
  const { inFlight, shed, send } = busyBeat()
  send(5, 100)
  vi.advanceTimersByTime(500)
  send(1, 100)
  vi.advanceTimersByTime(2_600)
  expect([inFlight.length, shed]).toEqual([600, []])
})

test('by default, requests outlast an outage of ten seconds', () => {
  const { inFlight, shed, send } = busyBeat()
  send(50, 100)
  vi.advanceTimersByTime(10_000)
  let ended = 0
  while (inFlight.length > 0) {
    ended += inFlight.length
    for (const leave of inFlight.splice(0)) leave()
    vi.advanceTimersByTime(100)
  }
  expect([ended, shed]).toEqual([5_000, []])
})

test('beyond 100,000 waiting requests, the oldest frames are shed', () => {
  const { shed, send } = busyBeat()
  send(102, 1_000)
  expect(shed).toEqual([0, 1])
})

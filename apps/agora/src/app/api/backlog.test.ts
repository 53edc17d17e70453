import { expect, onTestFinished, test, vi } from 'vitest'
import { Backlog } from './backlog.ts'

test('frames start at once while there is room', () => {
  const { inFlight, send } = fixture()
  send(100, 10)
  expect(inFlight).toHaveLength(500)
})

test('a backlog starts in slices and in order, and only frames that waited three seconds are shed', async () => {
  let nowMs = 0
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => nowMs)
  onTestFinished(() => clock.mockRestore())
  const backlog = new Backlog(3_000)
  const earlier = Array.from({ length: 500 }, () => backlog.inFlight.enter())
  const shed: boolean[] = []
  const turnsAt = new Set<number>()
  const send = () =>
    backlog.start(5, (isShed) => {
      shed.push(isShed)
      if (!isShed) nowMs += 20
      setImmediate(() => turnsAt.add(nowMs))
    })
  for (let frame = 0; frame < 200; frame++) send()
  for (const leave of earlier) leave()
  await expect.poll(() => shed.length).toBe(200)
  expect([shed.lastIndexOf(false), shed.indexOf(true), turnsAt.size]).toEqual([150, 151, 151])
  send()
  expect(shed.slice(200)).toEqual([false])
})

function fixture() {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const backlog = new Backlog()
  const [inFlight, shed]: [(() => void)[], number[]] = [[], []]
  const send = (frames: number, requests: number) => {
    for (let frame = 0; frame < frames; frame++)
      backlog.start(requests, (isShed) => {
        if (isShed) shed.push(frame)
        else for (let i = 0; i < requests; i++) inFlight.push(backlog.inFlight.enter())
      })
  }
  return { inFlight, shed, send }
}

test('a burst keeps 500 requests in flight, and none is shed', () => {
  const { inFlight, shed, send } = fixture()
  send(100, 100)
  for (let round = 0; round < 20; round++) {
    vi.advanceTimersByTime(100)
    expect(inFlight).toHaveLength(500)
    for (const leave of inFlight.splice(0)) leave()
  }
  expect(shed).toEqual([])
})

test('requests that hang make room for others', () => {
  const { inFlight, shed, send } = fixture()
  send(5, 100)
  vi.advanceTimersByTime(500)
  send(1, 100)
  vi.advanceTimersByTime(2_600)
  expect([inFlight.length, shed]).toEqual([600, []])
})

test('by default, requests outlast an outage of ten seconds', () => {
  const { inFlight, shed, send } = fixture()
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
  const { shed, send } = fixture()
  send(1, 500)
  send(102, 1_000)
  expect(shed).toEqual([0, 1])
})

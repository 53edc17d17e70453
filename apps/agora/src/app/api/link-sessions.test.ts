import { expect, onTestFinished, test, vi } from 'vitest'
import { keptPushes, LinkSessions, resumeMs } from './link-sessions.ts'

test.each([
  [resumeMs - 1, keptPushes, true],
  [resumeMs, 1, false],
  [0, keptPushes + 1, false],
])('after %i ms and %i missed pushes, a session resumes: %s', (awayMs, missed, isResumed) => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const [heard, removed]: [string[], string[]] = [[], []]
  const sessions = new LinkSessions({ removeAll: async (handles) => void removed.push(...handles) })
  const link = () => ({ hear: ({ id }: { id: string }) => void heard.push(id), replaced: () => {} })
  const first = link()
  const session = sessions.join(first, { secret: 's', pushes: 0 })
  session.attached.add('ada')
  const ids = Array.from({ length: 1 + missed }, (_, i) => `bob/${i}`)
  for (const id of ids) {
    session.hear({ id, json: '{}' }, 'ada')
    sessions.leave(first, session)
  }
  vi.advanceTimersByTime(awayMs)
  expect(sessions.canResume({ secret: 's', pushes: 1 })).toBe(isResumed)
  sessions.join(link(), { secret: 's', pushes: 1 })
  vi.advanceTimersByTime(2 * resumeMs)
  expect({ heard, removed }).toEqual(
    isResumed ? { heard: ids, removed: [] } : { heard: ['bob/0'], removed: ['ada'] },
  )
})

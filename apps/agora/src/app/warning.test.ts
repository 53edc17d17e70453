import { expect, test, vi } from 'vitest'
import type { Agora } from './agents/agora.ts'
import { open } from '../althing.ts'
import { Audience } from './timelines/audience.ts'
import { FollowChanges } from './timelines/follow-changes.ts'
import { warningOf } from './warning.ts'

test('changed follows that cannot be checked are retried, and logged once a minute', async () => {
  await using althing = await open('memory:')
  const log = vi.spyOn(althing.world.logger, 'log').mockImplementation(() => {})
  const identify = vi.fn(() => Promise.reject(new Error('no store')))
  const audience = new Audience(async () => [])
  for (const handle of ['ada', 'bob']) audience.add(handle, { follows: [], version: 0 }, { hear() {} })
  const changes = new FollowChanges(
    { identify } as unknown as Agora,
    audience,
    warningOf(althing, 'no follows'),
  )
  for (const handle of ['ada', 'bob']) changes.check(handle)
  await expect.poll(() => identify.mock.calls.length).toBeGreaterThan(2)
  expect(log.mock.calls.filter(([, message]) => message.includes('follows'))).toEqual([
    ['warn', expect.any(String), { error: 'Error: no store' }],
  ])
  changes.close()
})

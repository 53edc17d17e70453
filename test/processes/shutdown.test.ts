import { afterAll, test } from 'vitest'
import { Child, fixture, killAllChildren } from './support/child.ts'
import { eventually } from './support/eventually.ts'

afterAll(killAllChildren)

async function signalled(...signals: NodeJS.Signals[]): Promise<Child> {
  const worker = Child.script(fixture('stopping-worker'))
  await worker.event({ event: 'began' })
  // Stopped, it gets them all at once.
  for (const signal of ['SIGSTOP', ...signals, 'SIGCONT'] as const) worker.signal(signal)
  await worker.event({ event: 'stopping' })
  return worker
}

const eventsOf = ({ events }: Child): unknown[] => events.map(({ event }) => event)

test.concurrent('a worker finishes its job and exits with 0, despite a repeated signal and a timer', async ({
  expect,
}) => {
  const worker = await signalled('SIGINT', 'SIGTERM')
  worker.say('finish')
  expect(await worker.ending()).toEqual({ code: 0, signal: null })
  expect(eventsOf(worker)).toEqual(['began', 'stopping', 'done', 'closed'])
})

test.concurrent('a later signal ends the wait: it closes, and exits with 1', async ({ expect }) => {
  const worker = await signalled('SIGTERM')
  await eventually('it closes', () => {
    if (eventsOf(worker).includes('closed')) return true
    worker.signal('SIGTERM')
    return false
  })
  expect(await worker.ending()).toEqual({ code: 1, signal: null })
  expect(eventsOf(worker)).toEqual(['began', 'stopping', 'closed'])
  expect(worker.errors).toContain('a second signal came (SIGTERM); not finished: althing.drain()')
})

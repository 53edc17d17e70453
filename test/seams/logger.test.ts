import { Console } from 'node:console'
import { Logger as NestLogger } from '@nestjs/common'
import pino from 'pino'
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { type Althing, open, type OpenOptions } from '../../src/index.ts'
import type { Logger } from '../../src/core/contracts/world.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'
import { waitFor } from '../levels/wait-for.ts'
import { callbacks } from './callbacks.ts'

/** Fresh for each test, since a bridge attaches its retry delay to the error. */
let bug: Error
beforeEach(() => void (bug = new RangeError('no order')))

const twice = { attempts: 2, backoff: { first: 1, max: 1 } }

function run(): never {
  throw bug
}

async function openWith(logger: OpenOptions['logger']): Promise<Althing> {
  const althing = await open('memory:', { logger })
  onTestFinished(() => althing.close())
  return althing
}

async function openTracked() {
  const lines: { level: string; err: Error }[] = []
  const althing = await openWith({
    log: (level, _, { err } = {}) => void (err instanceof Error && lines.push({ level, err })),
  })
  return { althing, lines }
}

async function hosted({ actors }: Althing) {
  const type = actors.open('work', {
    state: {},
    ...twice,
    methods: { run, plan: (self) => self.timers.set('run', { after: 1 }) },
  })
  await type.host()
  return type
}

async function failJob({ queues }: Althing): Promise<void> {
  const queue = queues.open('work', twice)
  queue.process(run)
  await expect((await queue.add(1)).result()).rejects.toThrow('no order')
}

const neverRetried = [
  'a BullMQ processor',
  'a subscriber',
  'a cron run',
  'a stream operator',
  "a session's receive",
]

test.each(Object.entries(callbacks).filter(([, { isRethrown }]) => !isRethrown))(
  'the logger gets the Error of %s',
  async (name, callback) => {
    const { althing, lines } = await openTracked()
    const trigger = await callback.start(althing, 'orders', run)
    await Promise.resolve(trigger('ines')).catch(() => {})
    const isBug = ({ err }: { err: Error }) =>
      [err, err.cause].includes(bug) || (name === 'a task' && err.stack === bug.stack)
    await waitFor(() => expect(lines.find(isBug)?.level).toMatch(neverRetried.includes(name) ? 'error' : /./))
  },
)

test.each<[string, (althing: Althing) => Promise<unknown>]>([
  ['job', failJob],
  ['tell', async (althing) => (await hosted(althing)).tell('ada', 'run')],
  ['timer', async (althing) => (await hosted(althing)).call('ada', 'plan')],
  [
    'task',
    ({ compute }) =>
      compute.work({ cpu: 1, memory: '1GiB', tasks: { run } }).then(() => compute.submit('run', 1, twice)),
  ],
  [
    'cron run',
    ({ cron }) =>
      cron.schedule({ name: 'work', schedule: '@yearly', run, ...twice }).then(() => cron.runNow('work')),
  ],
])('only the last attempt of a %s is an error', async (_, start) => {
  const { althing, lines } = await openTracked()
  await start(althing)
  await waitFor(() => expect(lines.map(({ level }) => level)).toEqual(['warn', 'error']))
})

test('the attempts of a step are warnings, and the run that fails of them is an error', async () => {
  const { althing, lines } = await openTracked()
  await althing.workflows.open('work', (workflow) => workflow.step('only', run, twice)).start(1)
  await waitFor(() => expect(lines.map(({ level }) => level)).toEqual(['warn', 'warn', 'error']))
})

test.each<[string, (althing: Althing, work: () => unknown) => Promise<unknown>]>([
  [
    'job',
    ({ queues }, work) =>
      queues
        .open('work')
        .add(1, { attempts: 1 })
        .then(() => queues.open('work').process(work)),
  ],
  [
    'task',
    ({ compute }, work) =>
      compute
        .work({ cpu: 1, memory: '1GiB', tasks: { work } })
        .then(() => compute.submit('work', 1, { attempts: 1 })),
  ],
])('a %s that dies with its worker is an error', { tags: 'long' }, async (_, start) => {
  const { althing, lines } = await openTracked()
  await start(althing, async () => {
    for (const { lease } of await althing.raw.leases()) await althing.raw.revokeLease(lease)
    await waitFor(() => expect(lines.some(({ level }) => level === 'error')).toBe(true))
  })
  await waitFor(() =>
    expect(lines.find(({ level }) => level === 'error')?.err.message).toMatch(/lost its lease/),
  )
})

test('pino serializes the error', async () => {
  const lines: unknown[] = []
  await failJob(
    await openWith(pino({ level: 'error' }, { write: (line) => void lines.push(JSON.parse(line)) })),
  )
  expect(lines).toMatchObject([
    { queue: 'work', err: { type: 'RangeError' }, msg: expect.stringContaining('a job failed') },
  ])
})

test.each([
  ['console', new Console(process.stderr)],
  ["NestJS's logger", new NestLogger()],
])('%s gets the message first', async (_, logger) => {
  vi.spyOn(logger, 'warn').mockReturnValue()
  const error = vi.spyOn(logger, 'error').mockReturnValue()
  await failJob(await openWith(logger))
  expect(error).toHaveBeenCalledWith(
    expect.stringContaining('a job failed'),
    expect.objectContaining({ err: bug }),
  )
})

test.each(Object.entries(callbacks).filter(([, { isRethrown }]) => !isRethrown))(
  'the logger gets a huge error of %s shortened, and without the secret of its URL',
  async (_, callback) => {
    const lines: string[] = []
    const althing = await openWith(pino({}, { write: (line) => void lines.push(line) }))
    bug = new RangeError(`POST https://chat.test/qPzLmWxKbTrVnYcHdJfGsAeU: ${'-'.repeat(500_000)}`)
    const trigger = await callback.start(althing, 'orders', run)
    await Promise.resolve(trigger('ines')).catch(() => {})
    await waitFor(() => expect(lines.join()).toContain('POST https://chat.test/***: ---'))
    expect(lines.filter((line) => line.length > 100_000 || line.includes('qPzLm')).length).toBe(0)
  },
)

test("the world's own logger gets a final failure as an error, masked and shortened", async () => {
  const lines: { level: string; error: unknown }[] = []
  const log: Logger['log'] = (level, _, { error } = {}) => void (error && lines.push({ level, error }))
  await using althing = await open('memory:', {
    world: createNodeWorld({ dataFolder: '.', logger: { log } }),
  })
  bug = new RangeError(`no order at redis://:sesame@db ${'-'.repeat(500_000)}`)
  await althing.cron.schedule({ name: 'work', schedule: '@yearly', run, ...twice })
  await althing.cron.runNow('work')
  const error: unknown = expect.stringMatching(/^no order at redis:\/\/\*\*\*@db .{1000,4000}$/)
  await waitFor(() => expect(lines).toEqual(['warn', 'error'].map((level) => ({ level, error }))))
})

test('a logger that throws stops no work', async () => {
  using warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
  await failJob(await openWith({ log: run }))
  expect(String(warn.mock.calls)).toContain('a line was lost')
})

test.each([null, 'pino', {}, run])('%o is no logger', async (logger) => {
  await expect(open('memory:', { logger: logger as never })).rejects.toMatchObject({
    details: { field: 'logger' },
  })
})

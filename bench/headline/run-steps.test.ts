import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { parseCommand } from './command.ts'
import type { Entry } from './figures.ts'
import { atLeast, type Comparison, percent } from './headline.ts'
import { headlineNames } from './headlines.ts'
import { busyShare, loadOf } from './machine.ts'
import { measureApart } from './measure-apart.ts'
import { runSteps } from './run-steps.ts'

function comparison(share: number): Comparison {
  const row = { what: 'kept', rivals: [], ours: percent(share), goal: atLeast(share, 0.9, percent) }
  return { summary: '', rivals: [], rows: [row], method: [], json: { share } }
}

/** Runs a command whose headlines find these shares; a headline without one fails. */
async function run(args: readonly string[], shares: Readonly<Record<string, number>>, busy = [0, 0]) {
  const events: string[] = []
  const saved: Record<string, Entry> = {}
  let printed = ''
  const isMet = await runSteps(parseCommand(args), {
    measure: async ({ name }) => {
      events.push(`run ${name}`)
      const share = shares[name]
      if (share === undefined) throw new Error('it broke')
      return comparison(share)
    },
    busyShare: async () => busy.shift() ?? 0,
    save: (name, outcome) => {
      events.push(`save ${name}`)
      saved[name] = outcome
    },
    print: (text) => {
      printed += text
    },
  })
  return { isMet, events, saved, printed }
}

test('a run of all saves after each headline, and goes on after a failure', async () => {
  const { isMet, events, saved, printed } = await run([], { traffic: 1, cache: 0.5 })
  expect(events).toEqual(headlineNames.flatMap((name) => [`run ${name}`, `save ${name}`]))
  expect(saved['partition']).toEqual({ failedOn: expect.stringMatching(/^\d{4}-\d\d-\d\d$/) })
  expect(printed).toMatch(/partition +FAILED.*\ntraffic +met.*\ncache +NOT MET/)
  expect(isMet).toBe(false)
})

test('one headline is saved only with --write, and succeeds only if it meets its goal', async () => {
  expect(await run(['cache'], { cache: 0.9 })).toMatchObject({ isMet: true, events: ['run cache'] })
  expect(await run(['cache', '--write'], { cache: 0.89 })).toMatchObject({
    isMet: false,
    events: ['run cache', 'save cache'],
  })
  expect((await run(['cache'], { cache: Number.NaN })).isMet).toBe(false)
})

test('--json prints the run on the last line', async () => {
  const { printed } = await run(['scheduler', '--json', '--seconds', '5'], { scheduler: 1 }, [0, 0.5])
  expect(JSON.parse(printed.trimEnd().split('\n').at(-1) ?? '')).toMatchObject({
    headline: 'scheduler',
    isMet: true,
    args: ['--seconds', '5'],
    load: 'busy',
    share: 1,
    rows: [{ ours: '100 %' }],
  })
})

test('the folder of a run is not saved', async () => {
  const { saved } = await run(['agora', '--write', '--faults', '--data', 'my-run'], { agora: 1 })
  expect(saved['agora']?.run?.args).toEqual(['--faults', '--data', 'FOLDER'])
})

test('--skip leaves headlines out, and --pages runs none', () => {
  const names = parseCommand(['--skip', 'cache,tracing']).steps.map(({ name }) => name)
  expect(names).toEqual(headlineNames.filter((name) => name !== 'cache' && name !== 'tracing'))
  expect(parseCommand(['--pages']).steps).toEqual([])
})

test("--table runs the headlines of the README's table", () => {
  const names = parseCommand(['--table', '--skip', 'store']).steps.map(({ name }) => name)
  expect(names).toEqual(['queue', 'workflows', 'actors', 'shared-cache', 'gateway'])
})

test('three rounds may be written, and fewer may be printed', () => {
  expect(parseCommand(['--table', '--rounds', '3']).steps[0]?.args).toEqual(['--rounds', '3'])
  expect(parseCommand(['store', '--rounds', '1']).writes).toBe(false)
})

test.each([
  ['cash', /"cash", but must be one of: .*cache/],
  ['--skip cash', /"cash", but must be one of/],
  ['cache --seconds 5', /--seconds/],
  ['agora --minutes 0', /--minutes/],
  ['--trials 5', /--trials/],
  ['tracing --trials 0', /--trials/],
  ['scheduler --seconds soon', /--seconds/],
  ['scheduler --slots 3,0', /--slots/],
  ['store --rounds 0', /--rounds/],
  ['store --rounds 2 --write', /--rounds is 2, but must be at least 3/],
  ['--table --rounds 1', /--rounds is 1, but must be at least 3/],
  ['tracing --overhead --write', /cannot go with --write/],
])('"%s" is refused before anything runs', (args, message) => {
  expect(() => parseCommand(args.split(' '))).toThrow(message)
})

test('a share is never rounded to 0 or 100 %', () => {
  expect([0, 0.00001, 0.18704, 0.99999, 1].map(percent)).toEqual([
    '0 %',
    '0.001 %',
    '18.7 %',
    '99.999 %',
    '100 %',
  ])
})

test('the machine is as busy as at its busier look', () => {
  const at = (user: number, idle: number) => [{ times: { user, idle, nice: 0, sys: 0, irq: 0 } }]
  expect(busyShare(at(500, 100), at(530, 170))).toBe(0.3)
  expect([loadOf([0.1, 0]), loadOf([0, 0.3]), loadOf([1, 0])]).toEqual(['idle', 'busy', 'overloaded'])
})

function program(code: string): URL {
  const folder = mkdtempSync(path.join(tmpdir(), 'althing-headline-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  writeFileSync(path.join(folder, 'program.mjs'), code)
  return pathToFileURL(path.join(folder, 'program.mjs'))
}

test('a headline in its own process gives its comparison, or fails when it crashes or hangs', async () => {
  const sends = program('process.send({ method: process.argv.slice(2) }, () => process.exit(0))')
  expect(await measureApart(sends, ['a'])).toEqual({ method: ['a'] })
  await expect(measureApart(program('process.exit(3)'), [])).rejects.toThrow('it ended with code 3')
  await expect(measureApart(program('setInterval(() => {}, 1000)'), [], 50)).rejects.toThrow(
    'took over 50 ms',
  )
})

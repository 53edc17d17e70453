// `althing init` as a new user meets it: from the packed package, in an empty folder.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { afterAll, beforeAll, expect, inject, test, vi } from 'vitest'
import { effort, waitTimeoutMs } from '../levels/level.ts'
import { removeScratchFolders, scratchFolder } from '../processes/support/scratch-folder.ts'
import { env, run } from './user-folder.ts'

const install = ['install', '--no-audit', '--no-fund', '--prefer-offline']

let scratch: string
/** Where the user has just installed the archive, and nothing else. */
let first: string
/** The process groups of services that have not ended. */
const running = new Set<number>()

beforeAll(async () => {
  scratch = scratchFolder('init')
  first = join(scratch, 'first')
  mkdirSync(first)
  // The prefix keeps npm from a project above the scratch folder.
  await run(first, 'npm', ...install, '--prefix', '.', inject('archive'))
})
afterAll(() => {
  for (const group of running) process.kill(group, 'SIGKILL')
  removeScratchFolders()
})

interface Written {
  readonly name: string
  readonly althing: string
}

async function init(...args: readonly string[]): Promise<Written> {
  return JSON.parse(await run(first, 'npx', '--no', '--', 'althing', 'init', ...args, '--json')) as Written
}

const filesIn = async (archive: string) => (await run(scratch, 'tar', '-tf', archive)).split('\n').sort()
const filesOf = (folder: string, { althing }: Written) => filesIn(join(folder, althing.replace('file:', '')))

/** `npm test` checks the types too. One seed is enough here: the test of hono runs all at the long level, on the same code. */
async function installAndTest(folder: string, seeds = ['ALTHING_SEEDS=1']): Promise<void> {
  await run(folder, 'npm', ...install)
  const printed = await run(folder, 'env', ...seeds, 'npm', 'test').catch(({ stdout }) => {
    throw new Error(`npm test fails:\n${stdout}`)
  })
  expect(printed).toMatch(/pass 9\b/)
}

/** Runs a command that starts the service, in a process group of its own. Resolves when it listens. */
async function start(folder: string, program: string, ...args: readonly string[]) {
  const child = spawn(program, args, {
    cwd: folder,
    env: { ...env, ALTHING_URL: '', PORT: '0' },
    detached: true,
  })
  const group = -(child.pid as number)
  let errors = ''
  running.add(group)
  child.stderr.on('data', (chunk: Buffer) => (errors += chunk.toString()))
  const ended = once(child, 'close').then(([code]) => {
    running.delete(group)
    return { code, errors }
  })
  for await (const line of createInterface(child.stdout)) {
    const url = /^Listening on (\S+)/.exec(line)?.[1]
    if (url === undefined) continue
    child.stdout.resume()
    return { url, group, ended }
  }
  throw new Error(`It ended before it listened:\n${(await ended).errors}`)
}

const sold = async (url: string) =>
  ((await (await fetch(`${url}/sales/${encodeURIComponent('Äpfel/梨')}`)).json()) as { sold: number }).sold

/** A job is booked. After Ctrl-C the folder is free and has the data, and SIGTERM ends the service cleanly. */
async function serves(folder: string): Promise<void> {
  const byNpm = await start(folder, 'npm', 'start')
  expect((await fetch(`${byNpm.url}/readyz`)).status).toBe(200)
  expect(await sold(byNpm.url)).toBe(0)
  const body = JSON.stringify({ id: 'a', item: 'Äpfel/梨', quantity: 3 })
  const headers = { 'content-type': 'application/json' }
  expect((await fetch(`${byNpm.url}/orders`, { method: 'POST', headers, body })).status).toBe(202)
  await vi.waitUntil(async () => (await sold(byNpm.url)) === 3, { timeout: waitTimeoutMs })
  process.kill(byNpm.group, 'SIGINT')
  expect((await byNpm.ended).errors).toBe('')

  const byNode = await start(folder, process.execPath, 'dist/main.js')
  expect(await sold(byNode.url)).toBe(3)
  process.kill(byNode.group, 'SIGTERM')
  expect(await byNode.ended).toEqual({ code: 0, errors: '' })
}

// At the same time, because much of an install is waiting.
test.concurrent.each([
  ['express', 'shop', 'shop'],
  ['fastify', '商店', 'service'],
  ['nest', 'My Café & Co', 'my-cafe-co'],
])(
  'a service for %s in the folder %s passes its tests and serves',
  { tags: 'long' },
  async (framework, folderName, name) => {
    const instructions = join(first, folderName, 'AGENTS.md')
    mkdirSync(join(first, folderName))
    writeFileSync(instructions, 'mine')
    const written = await init(folderName, '--framework', framework)
    expect(readFileSync(instructions, 'utf8')).toBe('mine')
    expect(written).toMatchObject({ name, althing: expect.stringMatching(/^file:vendor\/althing-.*\.tgz$/) })
    // It needs nothing of the place where it was made.
    const folder = join(scratch, folderName)
    renameSync(join(first, folderName), folder)
    expect(await filesOf(folder, written)).toEqual(await filesIn(inject('archive')))
    await installAndTest(folder)
    await serves(folder)
    rmSync(folder, { recursive: true })
  },
)

// The clone is built only if the archive was packed in it.
test.runIf(process.env.ALTHING_TEST_ARCHIVE === undefined)(
  'a checkout gives a service the same package',
  { tags: 'long' },
  async () => {
    const command = join(inject('clone'), 'dist', 'src', 'cli', 'main.js')
    const printed = await run(
      scratch,
      process.execPath,
      command,
      'init',
      'c',
      '--framework',
      'hono',
      '--json',
    )
    expect(await filesOf(join(scratch, 'c'), JSON.parse(printed))).toEqual(await filesIn(inject('archive')))
  },
)

test('a service for hono in the folder of the install passes its tests and serves', async () => {
  const { dependencies } = JSON.parse(readFileSync(join(first, 'package.json'), 'utf8'))
  expect(await init('--framework', 'hono')).toMatchObject({ althing: dependencies.althing })
  expect(readFileSync(join(first, '.gitignore'), 'utf8')).toContain('node_modules')
  expect(readFileSync(join(first, 'AGENTS.md'), 'utf8')).toContain('node_modules/althing/llms.txt')
  await installAndTest(first, effort(undefined, []))
  await serves(first)
})

test('its simulation fails without the guard', { tags: 'long' }, async () => {
  const shop = join(first, 'src', 'shop.ts')
  writeFileSync(shop, readFileSync(shop, 'utf8').replace(/.*THE GUARD.*\n/, ''))
  await expect(run(first, 'npm', 'test')).rejects.toMatchObject({
    stdout: expect.stringMatching(/10 apples were ordered, but 1\d are counted[^]*Replay: ALTHING_SEED=/),
  })
})

// `althing init --template agents` from the packed package, and that service under deploys and crashes.
import { copyFileSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import { afterAll, beforeAll, expect, inject, onTestFailed, onTestFinished, test } from 'vitest'
import { type ChatRequest, startScriptedModel } from '../../../apps/starter/agents/src/scripted-model.ts'
import { TestBrowser } from '../../browser/browser.test-support.ts'
import { PostgresServer } from '../../engines/servers/postgres-server.ts'
import { killAllChildren } from '../../processes/support/child.ts'
import { eventually, pause, within } from '../../processes/support/eventually.ts'
import { NodeCluster } from '../../processes/support/node-cluster.ts'
import { packageFolder } from '../../processes/support/package-folder.ts'
import { removeScratchFolders, scratchFolder } from '../../processes/support/scratch-folder.ts'
import { run } from '../user-folder.ts'
import { level } from '../../levels/level.ts'
import { ChatClient } from './chat-client.ts'
import { Fleet } from './fleet.ts'
import { thinking } from './thinking.ts'
import { ToolScene } from './tool-scene.ts'

const agentCount = 1_000
/** One each second. */
const wordCount = 30
const turnTimeoutMs = 180_000
let folder: string

beforeAll(async () => {
  folder = join(scratchFolder('agents'), 'chat')
  await run(
    inject('project'),
    'npx',
    '--no',
    '--',
    'althing',
    'init',
    folder,
    '--template',
    'agents',
    '--json',
  )
  const { pg } = JSON.parse(readFileSync(join(packageFolder, 'package.json'), 'utf8')).devDependencies
  await run(folder, 'npm', 'install', '--no-audit', '--no-fund', '--prefer-offline', `pg@${pg}`)
  // CI runs only `npm test`, which compiles too.
  if (level === 'long') await npm('run', 'build')
})

afterAll(async () => {
  await killAllChildren()
  removeScratchFolders()
})

const npm = (...args: readonly string[]) =>
  run(folder, 'npm', ...args).catch(({ stdout }) => Promise.reject(new Error(stdout)))

test('the agents template compiles and passes its own tests', async () => {
  expect(await npm('test')).toMatch(/pass 7\b/)
})

test('an agent goes on after an operator has cancelled, terminated or restarted its turn', {
  tags: 'long',
}, async () => {
  const script = join(folder, 'operator-actions.mjs')
  copyFileSync(join(packageFolder, 'test/installed/agents/operator-actions.mjs'), script)
  expect(JSON.parse(await run(folder, process.execPath, script))).toEqual([
    ['slow', 'hi', 'hello', 'hi'],
    ['slow', 'hi', 'hello', 'hi'],
    ['broken', 'hi'],
  ])
})

/** Every call gets different text. The last word waits for `release`, so that a fault hits all turns mid-answer. */
class SlowModel {
  readonly calls = new Map<string, { readonly caller: string; readonly answer: string }[]>()
  release = Promise.withResolvers<void>()
  count = 0

  async *answer({ model, messages }: ChatRequest): AsyncGenerator<string> {
    const [question, call] = [messages.at(-1)?.content as string, ++this.count]
    const words = Array.from({ length: wordCount }, (_, index) => `${call}.${index} `)
    this.calls.set(question, [...(this.calls.get(question) ?? []), { caller: model, answer: words.join('') }])
    for (const word of words) {
      await pause(1_000)
      if (word === words.at(-1)) yield* thinking(this.release.promise)
      yield word
    }
  }

  answersOf(agent: string): unknown[] {
    return [0, 1, 2].map((turn) => this.calls.get(`${agent} ${turn}`)?.at(-1)?.answer)
  }
}

interface Scene {
  readonly model: SlowModel
  readonly fleet: Fleet
  readonly clients: readonly ChatClient[]
  readonly page: Page
}

async function setUp(env: Record<string, string>): Promise<Scene> {
  const model = new SlowModel()
  const { server, url } = await startScriptedModel((request) => model.answer(request))
  const fleet = new Fleet(folder, { ...env, MODEL_URL: url })
  const browser = await TestBrowser.start()
  const over = new AbortController()
  onTestFailed(() => console.log(fleet.started.map(({ errors }) => errors.slice(0, 4_000)).join('\n---\n')))
  onTestFinished(async () => {
    over.abort()
    server.close()
    await Promise.all([browser.close(), fleet.close()])
  })
  await Promise.all([fleet.start('old-0'), fleet.start('old-1')])
  await browser.page.goto(`${await fleet.listen()}/?agent=browser`)
  const clients = Array.from({ length: agentCount }, (_, at) => new ChatClient(fleet, `a${at}`, over.signal))
  return { model, fleet, clients, page: browser.page }
}

/** All agents take one turn. `fault` runs once every client shows part of its answer. */
async function takeTurn<T>(
  { model, clients, page }: Scene,
  turn: number,
  fault: () => Promise<T>,
): Promise<T> {
  model.release = Promise.withResolvers()
  await page.getByLabel('Question').fill(`browser ${turn}`)
  await page.getByRole('button', { name: 'Send' }).click()
  await page.locator('.answer:not(:empty)').nth(turn).waitFor()
  const asked = Promise.all(clients.map((client, at) => pause(10 * at).then(() => client.ask(turn))))
  await eventually('all answers start', () => clients.every(({ answers }) => answers[turn]), turnTimeoutMs)
  const result = await fault()
  model.release.resolve()
  await within('all answers end', asked, turnTimeoutMs)
  await page.getByRole('button', { name: 'Stop' }).waitFor({ state: 'hidden' })
  return result
}

async function deployAndKill(env: Record<string, string>): Promise<void> {
  const scene = await setUp(env)
  const { model, fleet, clients, page } = scene
  const questionsOf = (name: string, turn: number) =>
    [...model.calls].flatMap(([text, [first]]) =>
      text.endsWith(` ${turn}`) && first?.caller === name ? text : [],
    )

  for (const turn of [0, 1]) {
    const old = await takeTurn(scene, turn, async () => {
      await fleet.start(`new-${turn}`)
      return fleet.stop(`old-${turn}`, 'SIGTERM')
    })
    expect(await old.ending()).toEqual({ code: 0, signal: null })
    expect(questionsOf(`old-${turn}`, turn).length).toBeGreaterThan(agentCount / 4)
    expect(model.count).toBe((turn + 1) * (agentCount + 1))
  }

  // The killed process both runs the browser's turn and holds its connection.
  const cut = await takeTurn(scene, 2, async () => {
    const victim = model.calls.get('browser 2')?.[0]?.caller as string
    const resumed = page.waitForResponse((response) => response.url().endsWith('/stream') && response.ok())
    fleet.routeBrowserTo(victim)
    await resumed
    await fleet.stop(victim, 'SIGKILL').ended
    return questionsOf(victim, 2)
  })
  expect(cut.length).toBeGreaterThan(agentCount / 4)
  expect([...model.calls].flatMap(([question, calls]) => calls.slice(1).map(() => question))).toEqual(cut)
  for (const client of clients) {
    const answers = model.answersOf(client.agent)
    expect(client.answers).toEqual(answers)
    expect(await within('the history', client.history())).toEqual(
      answers.flatMap((answer, turn) => [`${client.agent} ${turn}`, answer]),
    )
  }
  const shown = () => page.locator('.answer').allTextContents()
  expect(await shown()).toEqual(model.answersOf('browser'))
  await page.reload()
  await expect.poll(shown).toEqual(model.answersOf('browser'))
}

test('1,000 agents survive a rolling deploy and SIGKILL on PostgreSQL', { tags: 'long' }, async () => {
  const server = await PostgresServer.start()
  onTestFinished(() => server.stop())
  await deployAndKill({ ALTHING_URL: server.url })
})

test('1,000 agents survive a rolling deploy and SIGKILL on a secured cluster', { tags: 'long' }, async () => {
  const cluster = await NodeCluster.start(3, { blocks: ['actors', 'transactions', 'bus'] })
  onTestFinished(() => cluster.stop())
  await deployAndKill({ ...cluster.env, ALTHING_URL: cluster.url })
  expect(cluster.denials()).toEqual([])
})

test('200 agents with tools survive a deploy, a database restart and SIGKILL, and stop', {
  tags: 'long',
}, async () => {
  const database = await PostgresServer.start()
  onTestFinished(() => database.stop())
  const scene = await ToolScene.start(folder, database.url)
  const { fleet } = scene
  await Promise.all([0, 1, 2, 3].map((at) => fleet.start(`old-${at}`)))

  await scene.takeTurn(0, async (release) => {
    for (const at of [0, 1, 2, 3]) {
      await fleet.start(`new-${at}`)
      const old = fleet.stop(`old-${at}`, 'SIGTERM')
      await pause(1_000)
      release(`old-${at}`)
      expect(await old.ending()).toEqual({ code: 0, signal: null })
    }
  })
  expect(scene.repeated()).toEqual([])

  // Two processes' calls end during the outage, and the others outlast it.
  await scene.takeTurn(1, async (release) => {
    release('new-0')
    await pause(300)
    await database.kill()
    release('new-1')
    await pause(20_000)
    await database.restart()
    await pause(5_000)
  })
  expect(scene.repeated()).toEqual([])

  let cut: string[] = []
  await scene.takeTurn(2, async () => {
    cut = scene.held.filter(({ caller }) => caller === 'new-0').map(({ name }) => name)
    await fleet.stop('new-0', 'SIGKILL').ended
    await fleet.start('new-4')
  })
  expect(new Set(cut.map((name) => name.includes('model'))).size).toBe(2)
  expect(scene.repeated()).toEqual(cut.sort())
  scene.expectOneKeyPerTool()

  const stops = await scene.stopTurn(3)
  await scene.takeTurn(4, async () => {})
  console.log({ repeatedAfterKill: cut.length, ...stops() })
})

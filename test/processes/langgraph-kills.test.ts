// Workers of a durable graph are killed on PostgreSQL, while every thread has runs in flight. Nobody resumes them.
import { join } from 'node:path'
import { Command, isInterrupted, MessagesAnnotation, START, StateGraph } from '@langchain/langgraph'
import { open } from 'althing'
import { AlthingSaver, durableGraph } from 'althing/langgraph'
import { build, type Plugin } from 'esbuild'
import { expect, onTestFinished, test, vi } from 'vitest'
import { PostgresServer } from '../engines/servers/postgres-server.ts'
import { Child, fixture, killAllChildren } from './support/child.ts'
import { eventually } from './support/eventually.ts'
import { packageFolder } from './support/package-folder.ts'

const [kills, threads] = [200, 12]
/** Its chunks find their threads by their own place. */
const keepsAlthing: Plugin = {
  name: 'keeps-althing',
  setup: (bundler) =>
    bundler.onResolve({ filter: /^\..*\.cjs$/ }, ({ path, resolveDir }) => ({
      path: join(resolveDir, path),
      external: true,
    })),
}

test(`after ${kills} kills, no thread is stranded`, async () => {
  for (const name of Object.keys(process.env))
    if (/^LANG(SMITH|CHAIN)_/.test(name)) vi.stubEnv(name, undefined)
  const server = await PostgresServer.start()
  onTestFinished(() => killAllChildren().then(() => server.stop()))
  // As one file, a worker starts in a third of the time.
  const outfile = join(packageFolder, '.cache', 'graph-worker.mjs')
  const entryPoints = [fixture('graph-worker')]
  await build({
    entryPoints,
    outfile,
    bundle: true,
    minify: true,
    keepNames: true,
    format: 'esm',
    platform: 'node',
    plugins: [keepsAlthing],
  })
  await using althing = await open(server.url, { timeout: '1m' })
  const reader = new StateGraph(MessagesAnnotation).addNode('ask', () => ({})).addEdge(START, 'ask')
  const chat = durableGraph(althing, 'chat', reader.compile({ checkpointer: new AlthingSaver(althing) }), {
    worker: false,
  })

  const workers: Child[] = []
  const start = (): Child => workers[workers.push(Child.script(outfile, [server.url])) - 1] as Child
  const converse = async (thread_id: string): Promise<string[]> => {
    const config = { configurable: { thread_id } }
    for (let turn = 0; ; turn++) {
      const asked = await chat.invoke({ messages: [`${thread_id}.${turn}`] }, config)
      expect(isInterrupted(asked)).toBe(true)
      const { messages } = await chat.invoke(new Command({ resume: `yes ${turn}` }), config)
      if (workers.length <= kills) continue
      expect(messages).toHaveLength(6 * (turn + 1))
      return messages.map(({ text }) => text)
    }
  }
  const conversations = Promise.all(Array.from({ length: threads }, (_, at) => converse(`t${at}`)))
  conversations.catch(() => {})
  for (let kill = 0; kill < kills; kill++) {
    const worker = start()
    await eventually(
      'the worker is in the middle of its calls',
      () => worker.events.length > 1 + ((kill * 7) % 30),
    )
    await worker.kill()
  }
  start()

  const results = (await conversations).flatMap((texts, at) => {
    for (let turn = 0; 6 * turn < texts.length; turn++)
      expect([texts[6 * turn], texts[6 * turn + 5]]).toEqual([`t${at}.${turn}`, `yes ${turn}`])
    return texts.filter((text) => text.includes('/'))
  })
  const all = workers.flatMap(({ events }) => events.filter(({ event }) => event === 'call'))
  const last = new Map(all.map(({ call, execution }) => [call, `${call} ${execution}`]))
  // A call whose result was stored never began again, and each call had one key.
  expect(results.sort()).toEqual([...last.values()].sort())
  expect(new Set(all.map(({ call, key }) => `${call} ${key}`)).size).toBe(last.size)
  expect(all.length - last.size).toBeGreaterThan(kills)
  expect((await althing.workflows.unfinished()).runs).toEqual([])
  console.log(
    `${kills} kills: ${last.size / 3} turns, and ${all.length - last.size} interrupted calls ran again`,
  )
})

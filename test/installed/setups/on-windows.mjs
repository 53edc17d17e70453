// What windows.test.ts runs on Windows, in a project that has installed the package: `node on-windows.mjs SCENARIO`.
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import path from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { open } from 'althing'
import { openLocalStore } from 'althing/engines'
import * as conformance from 'althing/testing/conformance'
import { createNodeWorld } from 'althing/world'

const command = path.join(
  createRequire(import.meta.url).resolve('althing/package.json'),
  '../dist/src/cli/main.cjs',
)
const node = async (...args) => (await promisify(execFile)(process.execPath, args)).stdout.trim()
const completesJob = async (url) => assert.equal(await node('job.mjs', url), 'hello, ada')

function start(...args) {
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] })
  const ended = once(child, 'exit')
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]()
  const line = async () => (await lines.next()).value ?? assert.fail(`${args.join(' ')} has ended`)
  return { pid: child.pid, ended, line, kill: () => (child.kill(), ended) }
}

async function until(condition) {
  while (!(await condition())) await sleep(200)
}

function isAlive(pid) {
  try {
    return process.kill(pid, 0)
  } catch {
    return false
  }
}

/** Runs a contract's cases on a `file:` store. */
async function conforms(casesOf, run, clientOf, abilities) {
  const world = createNodeWorld({ dataFolder: './data' })
  const openStore = () =>
    openLocalStore({
      world,
      directory: 'store',
      keepRevisions: 0,
      log: { segmentBytes: 200_000, upkeepMs: 50 },
    })
  let store = await openStore()
  const bed = {
    world,
    open: () => clientOf(store),
    async restart() {
      await store.close()
      store = await openStore()
    },
  }
  const { capabilities } = await bed.open()
  const { passed, failed } = await run(casesOf({ capabilities, abilities }), bed)
  await store.close()
  assert.ok(passed.length > 20)
  for (const { case: each, error } of failed) console.log(`${each.name}: ${error.message}`)
}

const scenarios = {
  async urls() {
    const whole = path.resolve('my däta')
    let opens = 0
    await completesJob('memory:')
    for (const url of ['file:./my däta', 'file:.\\my däta', `file:${whole}`, pathToFileURL(whole).href]) {
      await completesJob(url)
      const althing = await open(url)
      assert.equal(await althing.store.update('opens', (count) => (count ?? 0) + 1), ++opens)
      await althing.close()
    }
  },

  async write() {
    const { store } = await open('file:./data')
    for (;;) {
      await store.put('large', 'x'.repeat(200_000))
      console.log(await store.update('count', (count) => (count ?? 0) + 1))
    }
  },

  async kill() {
    for (const writes of [3, 150, 400]) {
      const writer = start(process.argv[1], 'write')
      let acknowledged = await writer.line()
      await assert.rejects(open('file:./DATA'), { code: 'conflict', details: { pid: writer.pid } })
      for (let i = 0; i < writes; i++) acknowledged = await writer.line()
      await writer.kill()
      const althing = await open('file:./data')
      assert.ok((await althing.store.get('count')).value >= Number(acknowledged))
      await althing.close()
    }
  },

  async race() {
    const results = await Promise.allSettled(Array.from({ length: 8 }, () => open('file:./data')))
    const opened = results.flatMap(({ value }) => value ?? [])
    assert.deepEqual(
      results.flatMap(({ reason }) => reason?.code ?? []),
      Array(7).fill('conflict'),
    )
    await opened[0].close()
  },

  blobs: () =>
    conforms(conformance.blobConformance, conformance.runBlobConformance, (raw) => raw.openBlobs(), [
      'any-key',
      'fences',
      'restart',
    ]),

  log: () =>
    conforms(conformance.logConformance, conformance.runLogConformance, (raw) => raw.openLog(), [
      'prompt-upkeep',
      'restart',
    ]),

  async dev(port, httpPort) {
    const flags = ['dev', '--json', '--port', port, '--http-port', httpPort]
    const first = start(command, ...flags)
    const { url, console: page } = JSON.parse(await first.line())
    await completesJob(url)
    assert.match(await (await fetch(page)).text(), /<title>/)
    for (const way of ['%5C..%5C..%5C', 'assets%5C..%5C..%5C..%5C'])
      assert.equal((await fetch(`${page}${way}package.json`)).status, 404)
    await node(command, 'put', 'greeting', 'hello')
    await node(command, 'backup', '.\\first.bak', '--url', url)
    await first.kill()
    const second = start(command, ...flags)
    await second.line()
    assert.equal(await node(command, 'get', 'greeting', '--url', url), 'hello')

    // A command that has lost its lock must not go on.
    const locked = start(
      command,
      'lock',
      'report',
      '--ttl',
      '3s',
      '--',
      process.execPath,
      '-e',
      'console.log(process.pid); setInterval(() => {}, 1000)',
    )
    const pid = Number(await locked.line())
    await second.kill()
    await locked.ended
    assert.equal(isAlive(pid), false)

    await node(command, 'restore', '.\\first.bak', '--members', '1=127.0.0.1:' + port, '--data', 'restored')
  },

  async demo() {
    const demo = start(command, 'demo', '--agents', '10', '--workers', '1', '--duration', '5s')
    let line = ''
    while (!line.startsWith('Agora ')) line = await demo.line()
    assert.equal((await fetch(line.split(/ +/)[1], { headers: { accept: 'text/html' } })).status, 200)
    assert.deepEqual(await demo.ended, [0, null])
    // Only a node that closes in good order removes this file.
    for (const id of [1, 2, 3]) assert.equal(existsSync(`data/demo/node-${id}/store/LOCK.pid`), false)
  },

  async orphans() {
    const up = start(command, 'up', '--json')
    await completesJob(JSON.parse(await up.line()).url)
    const pids = [1, 2, 3].map((id) => Number(readFileSync(`data/up/node-${id}/store/LOCK.pid`, 'utf8')))
    await up.kill()
    await until(() => !pids.some(isAlive))
  },

  async tasks() {
    writeFileSync('tasks.mjs', 'export const square = (n) => n * n')
    const althing = await open('memory:')
    await althing.compute.work({ tasks: '.\\tasks.mjs' })
    assert.equal(await (await althing.compute.submit('square', 7)).result(), 49)
    await althing.close()
  },
}

assert.equal(process.platform, 'win32')
const [name, ...args] = process.argv.slice(2)
await scenarios[name](...args)

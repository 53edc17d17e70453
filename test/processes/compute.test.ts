import { mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { open } from 'althing'
import type { ComputeWorkerOptions } from 'althing/compute'
import { afterAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { effort } from '../levels/level.ts'
import { Child, fixture, killAllChildren } from './support/child.ts'
import { eventually, patienceMs } from './support/eventually.ts'
import { NodeCluster, timeout } from './support/node-cluster.ts'
import { packageFolder } from './support/package-folder.ts'
import { scratchFolder } from './support/scratch-folder.ts'

const tasks = fixture('compute-tasks')
const once = { attempts: 1 }
const onLinux = test.runIf(process.platform === 'linux')

afterAll(killAllChildren)

async function embedded(options: ComputeWorkerOptions = {}) {
  const althing = await open('memory:')
  onTestFinished(() => althing.close())
  await althing.compute.work({ tasks, ttl: '5m', ...options })
  return althing.compute
}

const pidIn = (file: string) =>
  eventually('the task runs', () => Number(readFileSync(file, 'utf8')) || undefined)

/** A zombie counts as gone: not every container has a process that collects orphans. */
const gone = (pid: number) =>
  eventually(`process ${pid} ends`, () => {
    try {
      return /State:\s+Z/.test(readFileSync(`/proc/${pid}/status`, 'utf8'))
    } catch {
      return true
    }
  })

describe.each(['process', 'thread'] as const)('a task in a %s', (isolation) => {
  test('takes nobody with it when it exits, throws from a timer, fills its heap or spins', async () => {
    const compute = await embedded({ isolation })
    await expect(compute.run('exit', null, once)).rejects.toThrow('exit code 3')
    await expect(compute.run('throwLater', null, once)).rejects.toThrow('JSON')
    await expect(compute.run('fill', 'heap', { ...once, memory: '64MiB' })).rejects.toMatchObject({
      details: { reason: 'out-of-memory' },
    })
    await expect(
      compute.run('spin', join(scratchFolder('spin'), 'pid'), { ...once, timeout: '1s' }),
    ).rejects.toMatchObject({ details: { reason: 'timeout' } })
    const first = await compute.run('pid')
    expect(first === process.pid).toBe(isolation === 'thread')
    expect(await compute.run('pid')).toBe(first)
  })
})

onLinux('memory outside the heap counts against the limit too', async () => {
  await expect((await embedded()).run('fill', 'buffers', { ...once, memory: '64MiB' })).rejects.toThrow(
    'its limit is 64 MiB',
  )
})

onLinux('a worker pauses and resumes a task that computes beyond its share', async () => {
  const compute = await embedded({ cpu: 0.05 })
  const file = join(scratchFolder('spin'), 'pid')
  await compute.submit('spin', file, { cpu: 0.01 })
  const status = `/proc/${await pidIn(file)}/status`
  for (const state of ['stopped', 'running', 'stopped'])
    await expect
      .poll(() => readFileSync(status, 'utf8'), { interval: 10, timeout: patienceMs })
      .toContain(`(${state})`)
})

onLinux('a program gets its input, and is killed with its children', async () => {
  const compute = await embedded({ commands: ['sh', 'no-such-program'] })
  const sh = (...args: string[]) => ({ command: ['sh', '-c', ...args] })
  expect(await compute.run(sh('cat; echo "$0" >&2', '$(x); ü'), [1])).toEqual({
    stdout: '[1]',
    stderr: '$(x); ü\n',
  })
  expect(await compute.run(sh('yes | head -c 300000'))).toEqual({ stdout: 'y\n'.repeat(150_000), stderr: '' })
  expect(await compute.run(sh('yes | head -c 2000000; echo end'))).toEqual({
    stdout: `${'y\n'.repeat(16_382)}end\n`,
    stderr: '',
    isTruncated: true,
  })
  await expect(compute.run(sh('echo no >&2; exit 7'), null, once)).rejects.toThrow(
    'sh ended with exit code 7: no',
  )
  await expect(compute.run({ command: ['no-such-program'] }, null, once)).rejects.toThrow(
    'could not be started',
  )
  expect((await compute.dryRun({ command: ['rm'] })).reason).toBe('no-worker')
  const file = join(scratchFolder('command'), 'pid')
  const task = await compute.submit(sh('trap "" TERM; sleep 900 & echo $! > "$0"; wait', file))
  const child = await pidIn(file)
  await task.cancel()
  await gone(child)
})

test('a worker says why its module cannot be loaded, and takes CommonJS', async () => {
  const folder = scratchFolder('modules #1')
  const module = (name: string, code: string) => {
    writeFileSync(join(folder, name), code)
    return { tasks: join(folder, name) }
  }
  await expect(embedded({ tasks: 'missing.mjs' })).rejects.toMatchObject({ code: 'not-found' })
  await expect(embedded(module('bad.mjs', 'throw new Error("no config")'))).rejects.toThrow(
    'cannot be loaded: no config',
  )
  const own = `const { open } = await import('${packageFolder}/dist/src/index.js'); await (await open('memory:')).compute.work({ tasks: import.meta.url })`
  await expect(embedded(module('self.mjs', own))).rejects.toThrow('must not start a worker itself')
  expect(
    await (await embedded(module('old.cjs', '\uFEFFmodule.exports = { one: () => 1 }\r\n'))).run('one'),
  ).toBe(1)
})

test('a job reads no file outside the folders of its worker', async () => {
  const [inside, outside] = [scratchFolder('inside'), scratchFolder('outside')]
  writeFileSync(join(outside, 'secret'), 'a')
  symlinkSync(join(outside, 'secret'), join(inside, 'link'))
  const compute = await embedded({ folders: [inside] })
  await expect(compute.mapReduce('wordCount', { ...once, input: { files: inside } })).rejects.toThrow(
    "outside this worker's folders",
  )
})

test('the two files on the page of tasks run as they stand', async () => {
  const folder = scratchFolder('page')
  const page = readFileSync(join(packageFolder, 'docs/guides/compute.md'), 'utf8')
  for (const [, name = '', code = ''] of page.matchAll(/```js\n\/\/ (\S+)\n([\s\S]*?)```/g))
    writeFileSync(join(folder, name), code)
  mkdirSync(join(folder, 'node_modules'))
  symlinkSync(packageFolder, join(folder, 'node_modules/althing'))
  const program = Child.script('main.mjs', [], { cwd: folder })
  expect([(await program.ending()).code, program.lines]).toEqual([0, ['832040']])
})

onLinux(
  'each result counts once when workers and the scheduler are killed, and no process or file is left',
  async () => {
    const cluster = await NodeCluster.start(effort(1, 3), { blocks: ['compute'], prefixes: ['/effects/'] })
    const { url } = cluster
    await using althing = await cluster.open({ timeout })
    const { compute, raw } = althing
    const [folder, scratch] = [scratchFolder('text'), scratchFolder('scratch')]
    const start = async () => {
      const worker = Child.command(
        [
          'compute',
          'work',
          tasks,
          '--url',
          url,
          '--json',
          '--cpu',
          '4',
          '--ttl',
          '5s',
          '--folders',
          folder,
          '--scratch',
          scratch,
        ],
        { env: cluster.env },
      )
      await worker.event({ event: 'joined' })
      return worker
    }
    const first = await start()
    const [text, gate, pidFile] = [join(folder, 'text'), join(folder, 'gate'), join(folder, 'pid')]
    const patient = { attempts: 100 }
    writeFileSync(text, '\uFEFF' + 'to be or not to be\r\n'.repeat(50_000))
    const counts = await compute.mapReduce('wordCount', {
      ...patient,
      input: { files: text },
      splitSize: '256KiB',
    })
    const spinning = await compute.submit('spin', pidFile, patient)
    const submitted = await Promise.all(
      Array.from({ length: effort(20, 60) }, () => compute.submit('effect', gate, patient)),
    )
    const under = (key: string) => raw.range({ key: `${key}/`, end: `${key}0` })
    await eventually('three have saved', async () => (await under('/althing/compute/saved')).count >= 3)
    const orphan = await pidIn(pidFile)
    expect(readdirSync(scratch)).toHaveLength(1)
    await first.kill()
    await gone(orphan)
    await spinning.cancel()
    await eventually('its files are gone', () => readdirSync(scratch).length === 0)
    const [second, third] = [await start(), await start()]
    writeFileSync(gate, '')
    await submitted[10]?.result()
    await second.kill()
    const results = await Promise.all(submitted.map((task) => task.result()))
    expect(results.filter((each) => each === 'resumed').length).toBeGreaterThanOrEqual(3)
    expect((await under('/effects')).kvs.map(({ version }) => version)).toEqual(submitted.map(() => 1))
    const expected = Object.entries({ be: 100_000, not: 50_000, or: 50_000, to: 100_000 })
    expect(await counts.toArray()).toEqual(expected)
    const command = Child.command(['compute', 'map-reduce', 'wordCount', text, '--url', url], {
      env: cluster.env,
    })
    expect([(await command.ending()).code, command.lines]).toEqual([
      0,
      expected.map((pair) => JSON.stringify(pair)),
    ])
    third.signal('SIGTERM')
    expect((await third.ending()).code).toBe(0)
  },
)

describe('reports of similar products', () => {
  function moduleOf(code: string): string {
    const file = join(scratchFolder('module'), 'tasks.mjs')
    writeFileSync(file, code)
    return file
  }

  // ray#15204
  test('a task starts in the same folder, wherever the one before it went', async () => {
    const code = 'export function move() { const was = process.cwd(); process.chdir("/"); return was }'
    const compute = await embedded({ tasks: moduleOf(code) })
    expect([await compute.run('move'), await compute.run('move')]).toEqual([process.cwd(), process.cwd()])
  })

  // piscina#67
  test('the last output of a thread that fails is not lost', async () => {
    const write = vi.spyOn(process.stdout, 'write').mockReturnValue(true)
    onTestFinished(() => write.mockRestore())
    const code = 'export function talk() { for (const n of [1, 2, 3]) console.log("line " + n); throw 0 }'
    const compute = await embedded({ tasks: moduleOf(code), isolation: 'thread' })
    await expect(compute.run('talk', 0, once)).rejects.toMatchObject({ code: 'failed' })
    expect(write.mock.calls.join()).toContain('line 3')
  })

  // piscina#84
  onLinux('the signal ends the wait for a module that never gets its connection', async () => {
    const file = join(scratchFolder('loading'), 'pid')
    const code = `(await import('node:fs')).writeFileSync(${JSON.stringify(file)}, String(process.pid))
      await new Promise(() => setInterval(() => {}, 1000))`
    const stop = new AbortController()
    const joining = embedded({ tasks: moduleOf(code), signal: stop.signal })
    const pid = await pidIn(file)
    stop.abort()
    await expect(joining).rejects.toMatchObject({ code: 'aborted' })
    await gone(pid)
  })

  // dask/distributed#5322
  test('a worker goes on after its temporary files were cleaned away', async () => {
    const scratch = scratchFolder('cleaned')
    const compute = await embedded({ scratch })
    const counts = await compute.mapReduce('wordCount', { input: ['a a'] })
    for (const name of readdirSync(scratch)) rmSync(join(scratch, name), { recursive: true })
    expect(await counts.toArray()).toEqual([['a', 2]])
  })
})

test('tasks are found on a CommonJS module that exports a function', async () => {
  const module = join(scratchFolder('tasks'), 'tasks.cjs')
  writeFileSync(module, 'module.exports = Object.assign(() => 0, { double: (value) => 2 * value })')
  const compute = await embedded({ tasks: module })
  expect((await compute.dryRun('double')).reason).toBe('starting')
  expect(await compute.run('double', 21)).toBe(42)
})

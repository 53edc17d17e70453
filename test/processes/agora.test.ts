// Agora as `npm start` runs it, with few agents: what the death of a process does to sessions and to writes.
import { fileURLToPath } from 'node:url'
import { afterAll, expect, test } from 'vitest'
import type { RunFigures } from '../../bench/agora/figures.ts'
import type { Counts } from '../../bench/agora/probe.ts'
import type { Fault } from '../../bench/agora/run.ts'
import { agoraScript, Child, killAllChildren } from './support/child.ts'
import { eventually } from './support/eventually.ts'
import { NodeCluster } from './support/node-cluster.ts'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'

const benchScript = fileURLToPath(new URL('../../dist/bench/main.js', import.meta.url))
const agents = 60
const workerNames = ['worker-1', 'worker-2', 'worker-3'] as const

afterAll(async () => {
  await killAllChildren()
  removeScratchFolders()
})

test('a killed worker loses its own sessions only; they go on with another', async () => {
  const cluster = await NodeCluster.startInsecure(3)
  const workers = workerNames.map((name) => {
    return Child.script(agoraScript('worker'), ['--store', cluster.url, '--id', name])
  })
  await Promise.all(workers.map((worker) => worker.event({ event: 'ready' })))
  const gateway = Child.command([
    'gateway',
    '--url',
    cluster.url,
    '--service',
    'agora',
    '--listen',
    '127.0.0.1:0',
  ])
  const { address } = await gateway.event({ event: 'listening' })
  const load = Child.script(agoraScript('load'), [
    ...['--url', `http://${address}`, '--agents', String(agents)],
    ...['--seconds', '0', '--pause', '2000', '--join-rate', '60'],
  ])
  await connectedAgain(load, 0)
  const linesBefore = load.lines.length

  const victim = workers[0] as Child
  await victim.kill()
  const reconnects = await eventually('its agents come back elsewhere', () => {
    const last = load.lines.at(-1) ?? ''
    return reconnectsOf(last) > 0 && last.includes(`connected ${agents} `) ? reconnectsOf(last) : undefined
  })
  await connectedAgain(load, linesBefore + 5)
  expect(reconnects).toBeLessThan(agents)

  load.signal('SIGINT')
  await load.ending()
  const summary = load.lines.join('\n')
  process.stdout.write(`Agora, one of three workers killed: ${/sessions kept.*/.exec(summary)?.[0]}\n`)
  expect(reconnectsOf(load.lines.filter((line) => line.includes('req/s')).at(-1) ?? '')).toBeLessThan(agents)
  // Each agent of the dead worker may see its own connection fail; nobody else sees anything.
  const errors = /errors: ([\d.]+)%/.exec(summary)?.[1]
  expect(Number(errors), summary).toBeLessThan(5)
  expect(Number(/on their node: ([\d.]+)%/.exec(summary)?.[1]), summary).toBeGreaterThan(95)
  await Promise.all([...workers, gateway].map((child) => child.kill()))
  await cluster.stop()
})

async function connectedAgain(load: Child, afterLine: number): Promise<void> {
  await eventually('every agent is connected', () => {
    return load.lines.length > afterLine && load.lines.at(-1)?.includes(`connected ${agents} `) === true
  })
}

function reconnectsOf(line: string): number {
  return Number(/reconnects (\d+)/.exec(line)?.[1] ?? 0)
}

async function runBench<Setup>(args: string): Promise<{ setup: Setup; output: string }> {
  const bench = Child.script(benchScript, [
    ...args.split(' '),
    '--json',
    '--data',
    scratchFolder('agora-bench'),
  ])
  const { code } = await bench.ended
  const output = `${bench.lines.join('\n')}\n${bench.errors}`
  expect(code, output).toBe(0)
  return { setup: (bench.events.at(-1) as { setup: Setup }).setup, output }
}

test('one process on file: runs every service, and loses no acknowledged write to SIGKILL', async () => {
  const { setup, output } = await runBench<{ figures: RunFigures }>(
    'agora --embedded --agents 2000 --rate 300 --seconds 10',
  )
  const { whole, errorShare, recoverySeconds } = setup.figures
  expect(errorShare, output).toBe(0)
  expect(recoverySeconds).toBeDefined()
  expect(whole.audit, output).toMatchObject({ lost: 0, doubled: 0, unanswered: 0 })
  for (const checked of ['posts', 'follows', 'claps']) expect(whole.audit[checked], output).toBeGreaterThan(0)
})

test('a sign-in reads one key, and a clap writes at most one', async () => {
  const { setup } = await runBench<{ costs: Record<string, Counts> }>('agora-operations --agents 40000')
  expect(setup.costs['sign-in']?.keysRead).toBeCloseTo(1, 0)
  expect(setup.costs['clap']?.keysWritten).toBeCloseTo(0.8, 0)
})

test('no acknowledged write is lost or doubled while the leader, a worker and a gateway are killed', async () => {
  const { setup, output } = await runBench<{ faults: Fault[]; figures: RunFigures }>(
    'agora --agents 2000 --rate 300 --seconds 60 --faults',
  )
  const { faults, figures } = setup
  expect(faults.map(({ name }) => name.split('-')[0])).toEqual(['node', 'worker', 'gateway'])
  const { audit } = figures.whole
  expect(audit, output).toMatchObject({ lost: 0, doubled: 0 })
  expect(figures.whole.pushSample, output).toMatchObject({ missed: 0 })
  for (const checked of ['posts', 'follows']) expect(audit[checked], output).toBeGreaterThan(0)
})

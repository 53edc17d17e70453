import { existsSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import type { Command } from 'commander'
import { AlthingError, invalidArgument } from '../../contracts/errors.ts'
import type { World } from '../../contracts/world.ts'
import { freePorts } from '../../node/free-ports.ts'
import { commandScript, LocalCluster } from '../../node/local-cluster.ts'
import { NodeLogger } from '../../world/logger.ts'
import { createNodeWorld } from '../../world/node-world.ts'
import { durationMs, wholeNumber } from '../arguments.ts'
import { addCommand, type Typed } from '../command-form.ts'
import { withProgress } from '../progress.ts'
import { untilStopped } from '../until-stopped.ts'
import { startWall } from './demo-wall.ts'
import { readyTimeoutMs } from './up-command.ts'

const takes = {
  '--nodes <number>': ['nodes of the cluster', '3'],
  '--workers <number>': ['processes that serve Agora', '2'],
  '--agents <number>': ['simulated users of Agora', '1000'],
  '--pause <duration>': ['average time between the actions of an agent', '10s'],
  '--pictures <number>': ['percent of the posts that have a picture', '5'],
  '--data <folder>': ['folder for the data', './data/demo'],
  '--duration <duration>': 'stop after this time',
} as const

interface Demo {
  readonly nodes: number
  readonly workers: number
  readonly agents: number
  readonly pauseMs: number
  readonly pictures: number
  readonly dataFolder: string
  readonly endAfterMs?: number
}

/** Throws `invalid-argument`, before anything is started. */
function demoOf({ nodes, workers, agents, pause, pictures, data, duration }: Typed<typeof takes>): Demo {
  const percent = wholeNumber('--pictures', pictures, 0)
  if (percent > 100) throw invalidArgument('--pictures', pictures, 'at most 100')
  return {
    nodes: wholeNumber('--nodes', nodes),
    workers: wholeNumber('--workers', workers),
    agents: wholeNumber('--agents', agents),
    pauseMs: durationMs('--pause', pause),
    pictures: percent,
    dataFolder: data,
    endAfterMs: durationMs('--duration', duration),
  }
}

const agora = (script: string): string =>
  fileURLToPath(new URL(`../../../apps/agora/src/${script}.js`, import.meta.url))

/** `althing demo`: cluster, gateway, console, and Agora with a modest load, until Ctrl-C. What `npm start` runs. */
export function registerDemoCommand(program: Command): void {
  const about = 'run a cluster, a gateway, the console and the example application Agora'
  addCommand(program, 'demo', { about, isLocal: true, takes, run: demo })
}

async function demo(options: Typed<typeof takes>): Promise<void> {
  if (!existsSync(agora('worker')))
    throw new AlthingError('not-found', 'this build has no Agora: run `npm run build` in a checkout')
  const asked = demoOf(options)
  const { nodes, dataFolder } = asked
  const stopped = untilStopped()
  const world = createNodeWorld({ dataFolder, logger: new NodeLogger('warn') })
  const cluster = await LocalCluster.start({ world, nodes, dataFolder })
  try {
    await Promise.race([run(world, cluster, asked), stopped])
  } finally {
    if (process.stdout.isTTY) process.stdout.write('\n')
    await withProgress('Stopping', true, () => cluster.stop())
  }
}

/** Until the load ends, or the time is over. */
async function run(world: World, cluster: LocalCluster, asked: Demo): Promise<void> {
  await withProgress(`Starting ${asked.nodes} nodes`, true, () => cluster.ready(readyTimeoutMs))
  const wallUrl = await startWall(cluster, asked.agents)
  const gatewayUrl = await withProgress('Starting Agora and the gateway', true, () =>
    startAgora(cluster, asked),
  )
  process.stdout.write(
    [
      '',
      `Agora     ${gatewayUrl}`,
      `          Open it in a browser: ${asked.agents} agents are joining, and you can talk to them.`,
      `Wall      ${wallUrl}`,
      '          Watch the cluster carry the load, and make faults by click.',
      `Console   ${cluster.consoleUrl}`,
      '          Kill a node or a worker there: Agora keeps running.',
      `Cluster   ${cluster.url}`,
      `Logs      ${asked.dataFolder}/logs`,
      '',
      'Press Ctrl-C to stop everything.',
      '',
      '',
    ].join('\n'),
  )
  startLoad(cluster, gatewayUrl, asked)
  const over = asked.endAfterMs === undefined ? [] : [after(world, asked.endAfterMs)]
  await Promise.race([endedEarly(cluster, 'load'), ...over])
}

async function startAgora(cluster: LocalCluster, { workers }: Demo): Promise<string> {
  const { supervisor, url } = cluster
  const started = Array.from({ length: workers }, (_, i) => {
    const name = `worker-${i + 1}`
    return firstLine((onLine) =>
      supervisor.add({
        name,
        kind: 'worker',
        script: agora('worker'),
        args: ['--store', url, '--profiles', `${url}?shards=agora.profiles`, '--id', name],
        onLine,
      }),
    )
  })
  const exits = Array.from({ length: workers }, (_, i) => endedEarly(cluster, `worker-${i + 1}`))
  await Promise.race([Promise.all(started), ...exits])
  const [port] = await freePorts(1, 7480)
  const listen = `127.0.0.1:${port}`
  const listening = firstLine((onLine) =>
    supervisor.add({
      name: 'gateway',
      kind: 'gateway',
      script: commandScript,
      args: ['gateway', '--url', url, '--service', 'agora', '--listen', listen, '--traces'],
      onLine,
    }),
  )
  await Promise.race([listening, endedEarly(cluster, 'gateway')])
  return `http://${listen}`
}

/** The load tells each second how it does. On a terminal that stays on one line, so that the addresses stay in sight. */
function startLoad(cluster: LocalCluster, gatewayUrl: string, { agents, pauseMs, pictures }: Demo): void {
  const args = ['--url', gatewayUrl, '--agents', String(agents), '--seconds', '0', '--pause', String(pauseMs)]
  cluster.supervisor.add({
    name: 'load',
    kind: 'load',
    script: agora('load'),
    args: [...args, '--pictures', String(pictures)],
    onLine: (line) => {
      const { isTTY, columns } = process.stdout
      const isProgress = isTTY && /^ *\d+s /.test(line)
      process.stdout.write(isProgress ? `\r\u001b[2K${line.slice(0, columns - 1)}` : `${line}\n`)
    },
  })
}

function firstLine(start: (onLine: (line: string) => void) => void): Promise<void> {
  return new Promise((resolve) => start(() => resolve()))
}

async function endedEarly(cluster: LocalCluster, name: string): Promise<never> {
  await cluster.supervisor.exited(name)
  throw new AlthingError('unavailable', `${name} has stopped; see ${cluster.supervisor.logFile(name)}`)
}

function after(world: World, delayMs: number): Promise<'over'> {
  return new Promise((resolve) => world.timers.after(delayMs, () => resolve('over')))
}

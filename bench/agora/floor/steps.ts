import path from 'node:path'
import { setTimeout as wait } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { type ServiceName, serviceNames } from '../../../apps/agora/src/app/services/index.ts'
import type { Interaction } from '../../../apps/agora/src/load/load-agent.ts'
import { shapeOf } from '../../../apps/agora/src/load/load-shape.ts'
import { Supervisor } from '../../../src/programs/node/supervisor.ts'
import { createNodeWorld } from '../../../src/world/node-world.ts'
import { temporaryFolder } from '../../../test/engines/servers/server-process.ts'
import type { AgoraOptions } from '../../options.ts'
import { Field } from '../field.ts'
import { type ByKind, totalsByKind } from '../figures.ts'
import { ProcessMeter, since, sum } from '../process-meter.ts'
import { warmUpSeconds } from '../run.ts'
import type { BareLine, BareLoadOptions } from './bare-load.ts'
import type { Role } from './bare-process.ts'

/** Each step replaces one more stand-in with our own part, or adds a service. */
export const steps = ['floor', 'nodes', 'actors', 'gateway', 'core', ...serviceNames] as const

type Step = (typeof steps)[number]
type Workload = Pick<AgoraOptions, 'agents' | 'rate' | 'seconds'>

const script = fileURLToPath(new URL('./bare-process.js', import.meta.url))
const operationsOf: Partial<Record<ServiceName, readonly Interaction[]>> = {
  'hot-posts': ['read'],
  search: ['search', 'tag'],
  trends: ['trends'],
  notifications: ['notifications'],
  tips: ['tip'],
  moderation: ['report'],
  digests: ['digest'],
}

/** CPU microseconds for each interaction, in nine fresh processes. Rejects if they do not carry the rate. */
export async function measureStep(step: Step, workload: Workload): Promise<ByKind> {
  const folder = temporaryFolder('agora-step')
  const measured =
    step === 'floor'
      ? onBareNodes(folder.path, workload)
      : Field.with(folder.path, 'cluster', (field) => onOurNodes(field, step, workload))
  return await measured.finally(folder.remove)
}

async function onBareNodes(dataFolder: string, workload: Workload): Promise<ByKind> {
  const supervisor = new Supervisor(createNodeWorld({ dataFolder }), path.join(dataFolder, 'logs'))
  const node = (i: number, followerPorts: readonly number[] = []) =>
    start(supervisor, i, { kind: 'node', file: path.join(dataFolder, `${i}.log`), followerPorts })
  try {
    const leaderPort = await node(2, await both((i) => node(i)))
    const workers = await both((i) => start(supervisor, i, { kind: 'worker', leaderPort }))
    return await underLoad(supervisor, await pipesTo(supervisor, workers), workload)
  } finally {
    await supervisor.stop()
  }
}

async function onOurNodes(
  { cluster: { supervisor, url }, agora }: Field,
  step: Step,
  workload: Workload,
): Promise<ByKind> {
  const has = (part: Step): boolean => steps.indexOf(part) <= steps.indexOf(step)
  const { agents } = workload
  if (has('core')) {
    await agora.populate(agents)
    await agora.startWorkers(2, ['--features', serviceNames.filter(has).join(',') || 'none'])
  } else {
    const workers = await both((i) => {
      const registerAs = has('gateway') ? `worker-${i + 1}` : undefined
      return start(supervisor, i, { kind: 'worker', url, hasActors: has('actors'), registerAs })
    })
    if (!has('gateway')) return await underLoad(supervisor, await pipesTo(supervisor, workers), workload)
  }
  await agora.startGateways(2)
  const without = serviceNames.flatMap((name) => (has(name) ? [] : (operationsOf[name] ?? [])))
  return await underLoad(
    supervisor,
    agora.gatewayUrls,
    workload,
    has('core') ? { agents, without } : undefined,
  )
}

async function underLoad(
  supervisor: Supervisor,
  targets: readonly BareLoadOptions['target'][],
  { agents, rate, seconds }: Workload,
  agora?: BareLoadOptions['agora'],
): Promise<ByKind> {
  const lines: BareLine[] = []
  const started = targets.map((target, part) => {
    const shape = shapeOf({ agents, rate, pauseMs: 0, part, parts: targets.length })
    const role = { kind: 'load', target, part, rate: shape.rate, online: shape.online, agora } as const
    return start(supervisor, part, role, (text) => (lines[part] = JSON.parse(text) as BareLine))
  })
  await Promise.all(started)
  await wait(1_000 * warmUpSeconds(seconds))
  const meter = new ProcessMeter()
  const [first, before] = [meter.read(supervisor.list()), [...lines]]
  await wait(1_000 * seconds)
  const usage = since(first, meter.read(supervisor.list()))
  const grown = (i: number, field: keyof BareLine): number =>
    (lines[i]?.[field] ?? 0) - (before[i]?.[field] ?? 0)
  const answered = sum(lines.map((_, i) => (1_000 * grown(i, 'answered')) / grown(i, 'atMs')))
  if (!(answered >= 0.9 * rate))
    throw new Error(
      `only ${Math.round(answered)} of ${rate} interactions a second were answered, and ${sum(lines.map(({ failed }) => failed))} failed; lower --rate`,
    )
  return totalsByKind(usage, ({ cpuSeconds }) => (cpuSeconds * 1e6) / (answered * seconds))
}

const both = (make: (index: number) => Promise<number>): Promise<number[]> => Promise.all([0, 1].map(make))

const pipesTo = (supervisor: Supervisor, ports: readonly number[]): Promise<number[]> =>
  Promise.all(ports.map((workerPort, i) => start(supervisor, i, { kind: 'gateway', workerPort })))

/** Resolves at the process's first line, with a server's port. */
function start(
  supervisor: Supervisor,
  index: number,
  role: Role,
  take?: (line: string) => unknown,
): Promise<number> {
  const name = `${role.kind}-${index + 1}`
  const errors: string[] = []
  return new Promise((resolve, reject) => {
    const onLine = (line: string): void => {
      take?.(line)
      resolve(Number(line))
    }
    supervisor.add({
      name,
      kind: role.kind,
      script,
      args: [JSON.stringify(role)],
      onLine,
      onLogLine: (line) => errors.push(line),
    })
    void supervisor.exited(name).then(() => reject(new Error(`${name} has stopped:\n${errors.join('\n')}`)))
  })
}

import { mkdirSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { type HistoryEvent, type Operation, pairOperations } from 'althing/testing/history'
import { SeededRandom } from 'althing/testing/world'
import type { Environment } from '../../hosts/host.ts'
import { namespacesUnavailable, PrivateNetwork } from '../../hosts/private-network.ts'
import { securedCluster } from '../../hosts/secured-cluster.ts'
import { built, type Child } from '../../processes/support/child.ts'
import { eventually, Hopeless, pause } from '../../processes/support/eventually.ts'
import { packageFolder } from '../../processes/support/package-folder.ts'
import { auditWrites, type Event, unconsumed } from './audit.ts'
import { porcupineVerdict, withStaleRead } from './porcupine.ts'
import { injectFault } from './random-faults.ts'
import { writeKinds } from './workload.ts'

interface HostsSoakOptions {
  readonly minutes: number
  readonly seed: string
  readonly report: (line: string) => void
}

const cluster = securedCluster(5)
const appHosts = ['app1', 'app2', 'app3']
const program = (name: string): string[] => [process.execPath, built(`test/soak/hosts/${name}.js`)]

/** Random network faults between five secured nodes and three applications, each on its own host. */
export async function hostsSoak(options: HostsSoakOptions) {
  const unavailable = namespacesUnavailable()
  if (unavailable !== undefined) throw new Error(`Not run: ${unavailable}`)
  // A missing checker must fail the run now, not at its end.
  porcupineVerdict([])
  const network = await PrivateNetwork.start([...cluster.hosts, ...appHosts])
  const apps: Child[] = []
  try {
    const env = await cluster.install(network)
    apps.push(...appHosts.map((name) => network.host(name).start(program('application'), env)))
    const storm = await runFaults(network, apps, options)
    for (const app of apps) app.say('stop')
    await Promise.all(apps.map((app) => app.event({ event: 'stopped' })))
    const events = (): Event[] => apps.flatMap((app) => app.events)
    await eventually('every message is consumed', () => unconsumed(events()).length === 0)
    for (const name of appHosts) await network.powerOff(name)
    const stored = await readBack(network, env, events())
    return { minutes: options.minutes, seed: options.seed, ...storm, ...judge([...events(), ...stored]) }
  } finally {
    for (const [i, app] of apps.entries()) keep(`${appHosts[i]}.log`, app.errors)
    await network.close()
  }
}

async function runFaults(
  network: PrivateNetwork,
  apps: readonly Child[],
  { minutes, seed, report }: HostsSoakOptions,
) {
  const random = new SeededRandom(seed)
  const faults: Record<string, number> = {}
  const recoveriesMs: number[] = []
  await Promise.all(apps.map(worksAgain))
  for (const endMs = performance.now() + minutes * 60_000; performance.now() < endMs;) {
    for (let overlapping = random.integer(1, 3); overlapping > 0; overlapping--) {
      const { kind, hosts } = await injectFault(network, cluster, random)
      faults[kind] = (faults[kind] ?? 0) + 1
      report(`${kind}: ${hosts.join(', ')}`)
      await pause(random.integer(1_000, 15_000))
    }
    network.heal()
    const healedMs = performance.now()
    await Promise.all(apps.map(worksAgain))
    recoveriesMs.push(Math.round(performance.now() - healedMs))
    report(`healed: every application works after ${recoveriesMs.at(-1)} ms`)
    await pause(random.integer(0, 5_000))
  }
  recoveriesMs.sort((a, b) => a - b)
  return { faults, recoveryMs: { median: recoveriesMs[recoveriesMs.length >> 1], max: recoveriesMs.at(-1) } }
}

/** Resolves once a further call of each kind has succeeded. */
async function worksAgain(app: Child): Promise<void> {
  let next = app.lines.length
  const missing = new Set<unknown>(['store', ...writeKinds])
  await eventually('an application works again', () => {
    if (!app.isRunning) throw new Hopeless(`an application ended: ${app.errors.slice(-4_000)}`)
    for (; next < app.lines.length; next++) {
      const { kind, outcome } = JSON.parse(app.lines[next] as string) as Event
      if (outcome === 'ok') missing.delete(kind)
    }
    if (missing.size > 0) throw new Error(`still failing: ${[...missing].join(', ')}`)
    return true
  })
}

async function readBack(
  network: PrivateNetwork,
  env: Environment,
  events: readonly Event[],
): Promise<Event[]> {
  const keys = [...new Set(historyOf(events).map(({ key }) => key))]
  const actors = [...new Set(events.filter(({ kind }) => kind === 'actor').map(({ name }) => name))]
  writeFileSync(path.join(network.folder, 'audit.json'), JSON.stringify({ keys, actors }))
  await network.replace('app1')
  const auditor = network.host('app1').start(program('auditor'), env)
  if ((await auditor.ended).code !== 0) throw new Error(`the auditor failed: ${auditor.errors}`)
  return [...auditor.events]
}

function judge(events: readonly Event[]) {
  keep('history.jsonl', events.flatMap(({ history }) => history ?? []).join('\n'))
  const history = historyOf(events)
  const porcupine = porcupineVerdict(history)
  const problems = [...new Set(events.flatMap(({ surprise }) => (surprise as string | undefined) ?? []))]
  if (porcupine !== 'Ok') problems.push(`Porcupine's verdict on the store's history is ${porcupine}`)
  if (porcupineVerdict(withStaleRead(history)) !== 'Illegal')
    problems.push('Porcupine missed a forged stale read')
  const writes: Record<string, object> = {}
  for (const kind of writeKinds) {
    const { counts, broken } = auditWrites(kind, events)
    writes[kind] = counts
    for (const [what, ids] of Object.entries(broken))
      if (ids.length > 0)
        problems.push(`${ids.length} ${kind} writes ${what}: ${ids.slice(0, 10).join(', ')}`)
  }
  const unknown = history.filter(({ outcome }) => outcome === 'unknown').length
  return { store: { operations: history.length, unknown, porcupine }, writes, problems }
}

function historyOf(events: readonly Event[]): Operation[] {
  return pairOperations(
    events.flatMap(({ history }) =>
      typeof history === 'string' ? (JSON.parse(history) as HistoryEvent) : [],
    ),
  )
}

function keep(name: string, text: string): void {
  const folder = path.join(packageFolder, '.cache/hosts-soak')
  mkdirSync(folder, { recursive: true })
  writeFileSync(path.join(folder, name), text)
}

import { readFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { setTimeout as wait } from 'node:timers/promises'
import type { MiddlewareHandler } from 'hono'
import { type Althing, createMiddleware, open } from './althing.ts'
import { Flags } from './flags.ts'
import { embeddedBatching, remoteBatching } from './app/batching.ts'
import { limits } from './app/limits.ts'
import { defaultTokensPerMinute } from './app/model-budget.ts'
import { onlineOnAll, tellOnline } from './app/online.ts'
import type { Minds } from './app/thinking/minds.ts'
import { serviceNames, servicesOf } from './app/services/index.ts'
import { warningOf } from './app/warning.ts'
import { WorkerServer } from './app/worker-server.ts'
import { defaultPartitions } from './app/relays/event-log.ts'
import { agentsMax } from './load/population.ts'
import { beginThinkers } from './load/thinkers.ts'

const usage = `Agora's worker: serves agents over HTTP and WebSocket, from a store of Althing's.

  --store URL                 where the store is, such as file:./agora or althing://127.0.0.1:7400 (or $AGORA_STORE)
  --log URL                   where topics are, such as kafka://127.0.0.1:9092 (or $AGORA_LOG); default with the store
  --blobs URL                 where pictures are, such as s3://bucket (or $AGORA_BLOBS); default with the store
  --profiles URL              where edited profiles are, such as althing://127.0.0.1:7400?shards=profiles; default in the store
  --id NAME                   name of this worker among the others; default agora-PID
  --listen HOST:PORT          default 127.0.0.1:0, a free port
  --service NAME              name in discovery; default agora
  --actors-listen HOST:PORT   where other workers call this one's agents; default a free port on the host of --listen
  --actors-advertise HOST:PORT  the address that they dial, if it is another
  --actors-ttl SECONDS        a killed worker's agents wake elsewhere after this time; default 3
  --relays N                  partitions of the posts, the same on all workers and fixed at first use; default ${defaultPartitions}
  --awake-max N               agents that this worker keeps awake; default 100000
  --agent-limit N             requests of one agent a second, 0 for no limit; default ${limits.agentRequestsPerSecond}
  --link-wait SECONDS         refuse requests on links that cannot start in this time; default ${limits.linkWaitMs / 1_000}
  --features LIST|none        services to run beside the core, the same on all workers; default all:
                              ${serviceNames.join(',')}
  --answers                   agents answer the guests who mention them, the same on all workers; needs the packages
                              ai and @ai-sdk/openai-compatible. $AGORA_MODEL is http[s]://[KEY@]HOST/PATH#MODEL of an
                              OpenAI-compatible server; without it, a scripted model answers
  --budget N                  tokens a minute for the model, on all workers together (or $AGORA_BUDGET);
                              default ${defaultTokensPerMinute.real}, or ${defaultTokensPerMinute.scripted} for the scripted model
  --thinkers N                with --answers: the first N agents of populate.js think by themselves; default 0
  --think-every SECONDS       time between an agent's turns, fixed at first use; default the larger of N and 60
  --house-rules FILE          text that is added to the instructions of those agents
  --wall URL                  the wall, for the page's link to it
  --traces SHARE|off          share of HTTP requests that are traced, unless a gateway decides; default 0.01
  --link-traces SHARE         share of requests on links that are traced, at most that of --traces; default 0.001
`

/** Time for the gateways to hear that this worker is draining, before it closes anything. */
const noticeMs = 1_000
const spreadMs = 1_000
const finishMs = 10_000

const flags: Flags = new Flags(usage)
const values = flags.read(() =>
  parseArgs({
    options: {
      store: { type: 'string', default: process.env.AGORA_STORE ?? '' },
      log: { type: 'string', default: process.env.AGORA_LOG ?? '' },
      blobs: { type: 'string', default: process.env.AGORA_BLOBS ?? '' },
      profiles: { type: 'string' },
      id: { type: 'string' },
      listen: { type: 'string', default: '127.0.0.1:0' },
      service: { type: 'string', default: 'agora' },
      'actors-listen': { type: 'string' },
      'actors-advertise': { type: 'string' },
      'actors-ttl': { type: 'string', default: '3' },
      relays: { type: 'string', default: `${defaultPartitions}` },
      'awake-max': { type: 'string', default: '100000' },
      'agent-limit': { type: 'string', default: `${limits.agentRequestsPerSecond}` },
      'link-wait': { type: 'string', default: `${limits.linkWaitMs / 1_000}` },
      features: { type: 'string', default: serviceNames.join(',') },
      answers: { type: 'boolean', default: false },
      budget: { type: 'string', default: process.env.AGORA_BUDGET ?? '' },
      thinkers: { type: 'string', default: '0' },
      'think-every': { type: 'string' },
      'house-rules': { type: 'string' },
      wall: { type: 'string' },
      traces: { type: 'string', default: '0.01' },
      'link-traces': { type: 'string', default: '0.001' },
      help: { type: 'boolean', default: false },
    },
  }),
)
if (values.store === '') flags.fail('--store is missing')
for (const name of ['listen', 'actors-listen', 'actors-advertise'] as const) {
  const given = values[name]
  if (given !== undefined && !(Number(/^[^:\s]+:(\d{1,5})$/.exec(given)?.[1]) < 65_536))
    flags.fail(`--${name} ${given} is not HOST:PORT`)
}
if (values.wall !== undefined && !/^https?:\/\/\S+$/.test(values.wall))
  flags.fail(`--wall ${values.wall} is no URL, such as http://127.0.0.1:7490`)
const [host, port] = values.listen.split(':') as [string, string]
const advertise = values['actors-advertise']
const share = values.traces === 'off' ? undefined : flags.number('traces', values.traces, 0, 1)
const linkShare = flags.number('link-traces', values['link-traces'], 0, 1)
const features = values.features === 'none' ? [] : values.features.split(',')
if (!features.every((each) => serviceNames.some((name) => name === each)))
  flags.fail(`--features ${values.features} must be none, or a list of ${serviceNames.join(', ')}`)
const budget = values.budget === '' ? undefined : flags.whole('budget', values.budget, 1_000, 1e9)
const thinkers = flags.whole('thinkers', values.thinkers, 0, agentsMax)
if (thinkers > 0 && !values.answers) flags.fail('--thinkers needs --answers')
const everyMs =
  1_000 * flags.number('think-every', values['think-every'] ?? `${Math.max(60, thinkers)}`, 1, agentsMax)
const houseRules = readHouseRules(values['house-rules'])
const ofModel = values.answers ? await loadModel(process.env.AGORA_MODEL) : undefined
const settings = {
  services: [
    ...servicesOf(serviceNames.filter((name) => features.includes(name))),
    ...(ofModel?.thinking ?? []),
  ],
  answers: ofModel?.answers,
  wall: values.wall,
  batching: /^(file|memory):/.test(values.store) ? embeddedBatching : remoteBatching,
  actors: {
    listen: values['actors-listen'] ?? `${host}:0`,
    ttl: 1_000 * flags.whole('actors-ttl', values['actors-ttl'], 2, 600),
    maxAwake: flags.whole('awake-max', values['awake-max'], 1, 10_000_000),
    ...(advertise === undefined ? {} : { advertise }),
  },
  relayCount: flags.whole('relays', values.relays, 1, 96),
  agentRequestsPerSecond: flags.whole('agent-limit', values['agent-limit'], 0, 1_000_000),
  linkWaitMs: 1_000 * flags.whole('link-wait', values['link-wait'], 1, 600),
  // The tracer keeps its own share of those.
  linkTraceShare: share === undefined ? 0 : Math.min(1, linkShare / (share || 1)),
}

const say = (event: string, fields: object = {}): void => {
  process.stdout.write(`${JSON.stringify({ event, ...fields })}\n`)
}
let onReady = (): void => {}
const isReady = new Promise<void>((resolve) => (onReady = resolve))
const id = values.id ?? `agora-${process.pid}`
const althing = await open(values.store, {
  maxOutage: 0,
  shared: true,
  ...(values.log === '' ? {} : { log: values.log }),
  ...(values.blobs === '' ? {} : { blobs: values.blobs }),
  traces: share !== undefined && { service: values.service, instance: id, share, sampling: 'head' },
})
const workers = althing.discovery.watch(values.service)
await workers.ready
const guard = createMiddleware({ althing, keepScope: false }) as MiddlewareHandler
const profilesUrl = values.profiles
let profiles: Althing | undefined
const worker = await WorkerServer.start({
  ...settings,
  // With its instance, a gateway can send an agent's requests to the worker that hosts it.
  actors: { ...settings.actors, instance: id },
  althing,
  openProfiles: profilesUrl === undefined ? undefined : async () => (profiles = await open(profilesUrl)),
  id,
  host,
  port: Number(port),
  // Before Node.js 24, every promise of the process costs more while a request is in the middleware.
  middleware: (context, next) =>
    share === undefined && context.req.header('althing-deadline-ms') === undefined
      ? next()
      : guard(context, next),
  online: () => onlineOnAll(workers.current.instances),
  logError: (error) => process.stderr.write(`${JSON.stringify({ event: 'error', error: String(error) })}\n`),
})
const address = `${host}:${worker.port}`
// A process of the same name that crashed has left its entry: it is replaced. If that one lives after all, it hears of it and stops.
const registration = await althing.discovery.register({
  service: values.service,
  id,
  address,
  // Workers of the previous release take a registration without a version for a much older one.
  version: '2',
  ttl: '10s',
  takeOver: true,
})
registration.lost.addEventListener('abort', () => void stop(`registration lost: ${registration.lost.reason}`))
const stopTelling = tellOnline(
  registration,
  () => worker.online,
  warningOf(althing, 'other workers cannot be told who is online'),
)
say('ready', { id, address, service: values.service, pid: process.pid, model: ofModel?.about })
onReady()

let isStopping = false
for (const signal of ['SIGTERM', 'SIGINT', 'SIGHUP'] as const) process.on(signal, () => void stop(signal))

async function stop(cause: string): Promise<void> {
  if (isStopping) return
  isStopping = true
  say('draining', { id, cause })
  worker.beginDrain()
  stopTelling()
  // Without the store the gateways hear of the end by the refused connections; the agents are told goodbye all the same.
  const problems: string[] = []
  const attempt = (step: Promise<void>): Promise<void> =>
    step.catch((error: unknown) => void problems.push(String(error)))
  await attempt(registration.drain())
  await wait(noticeMs)
  await attempt(worker.close({ spreadMs, withinMs: finishMs }))
  await attempt(registration.deregister())
  if (profiles !== undefined) await attempt(profiles.close())
  await attempt(althing.close())
  say('stopped', problems.length === 0 ? { id } : { id, problems })
  process.exit(problems.length === 0 ? 0 : 1)
}

/** The installed package has no AI SDK. Its demo then runs without a model, unless the user has named one. */
async function loadModel(address = '') {
  try {
    const { answersBy, chooseModel } = await import('./app/answers/answers.ts')
    const { thinkingBy } = await import('./app/thinking/thinking.ts')
    const { withScriptedThoughts } = await import('./app/thinking/scripted-thoughts.ts')
    const { model, isScripted } = chooseModel(address)
    const tokensPerMinute = budget ?? defaultTokensPerMinute[isScripted ? 'scripted' : 'real']
    const chosen = { model: isScripted ? withScriptedThoughts(model) : model, isScripted, tokensPerMinute }
    return {
      about: `${isScripted ? 'A scripted model' : model.modelId}, at most ${tokensPerMinute.toLocaleString('en')} tokens a minute`,
      answers: answersBy(chosen, tokensPerMinute),
      thinking: thinkers === 0 ? [] : [thinkingBy({ ...chosen, houseRules, begin })],
    }
  } catch (error) {
    const [reason] = (error as Error).message.split('\n')
    const advice = 'agents need `npm install ai@7 @ai-sdk/openai-compatible` to answer'
    if (address !== '') flags.fail(/AGORA_MODEL/.test(`${reason}`) ? `${reason}` : `${advice}: ${reason}`)
    process.stderr.write(`${JSON.stringify({ event: 'warning', warning: advice, reason })}\n`)
    return undefined
  }
}

async function begin(minds: Minds, signal: AbortSignal): Promise<void> {
  await beginThinkers(minds, { thinkers, everyMs, signal })
  // The first line must be `ready`.
  await isReady
  say('thinking', { thinkers })
}

function readHouseRules(file: string | undefined): string {
  try {
    return file === undefined ? '' : readFileSync(file, 'utf8')
  } catch (error) {
    return flags.fail(`--house-rules ${file} cannot be read: ${(error as Error).message}`)
  }
}

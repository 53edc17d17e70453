import { fileURLToPath } from 'node:url'
import { reservePorts } from '../../../test/engines/servers/reserve-ports.ts'
import { ServerProcess } from '../../../test/engines/servers/server-process.ts'
import { engineTable } from '../../engines/engine-table.ts'
import { type HttpServers, type HttpSide, startHttp } from '../../http-servers.ts'
import { restateServers, restateUnavailable, restateVersion } from '../../peers/restate.ts'
import {
  atLeast,
  type Comparison,
  type Featured,
  type Headline,
  type Rounds,
  withRounds,
} from '../headline.ts'
import { closedLoop, compareThroughput, defaultRounds, roundsText, type Throughput } from '../throughput.ts'

const workload: Featured = {
  what: { en: 'three-step runs over HTTP', zh: '通过 HTTP 调用的三步工作流' },
  rival: { en: 'Restate', zh: 'Restate' },
  goal: (ours, theirs, { callers }) =>
    callers === 1 ? undefined : atLeast(ours / theirs, 2.5, (factor) => `${factor} × Restate`),
}
const host = fileURLToPath(new URL('./order-host.js', import.meta.url))

const service = `restate.workflow({
  name: 'order',
  handlers: {
    async run(ctx) {
      let done = 0
      for (const name of ['reserve', 'charge', 'ship']) done += await ctx.run(name, () => 1)
      return done
    },
  },
})`

export const restateHeadline: Headline = {
  title: { en: 'Workflows on one machine', zh: '单机上的工作流' },
  minutes: 1.1,
  ...withRounds(defaultRounds, measureWorkflows),
}

async function measureWorkflows(options: Rounds): Promise<Comparison> {
  const missing = restateUnavailable()
  if (missing !== undefined) throw new Error(`Restate ${missing}`)
  const sides: HttpSide[] = []
  const start = async (name: string, servers: HttpServers): Promise<Throughput> => {
    const side = await startHttp(name, servers, '/order/first/run')
    let runs = 0
    sides.push(side)
    return closedLoop(async () => {
      const steps = await side.post(`/order/${++runs}/run`)
      if (steps !== 3) throw new Error(`a run of ${name} returned ${steps}`)
    })
  }
  try {
    const ours = await start('Althing', await ourServers())
    const theirs = await start('Restate', await restateServers(service))
    return {
      summary: 'workflows completed per second, each with three empty steps',
      rivals: [workload.rival.en],
      rows: await compareThroughput(workload, { ours, theirs }, options),
      method: [
        `The same client starts each run under a new id, and waits for its result. Althing is one process on \`file:\`. Restate ${restateVersion} is a server with one partition for each core, and a Node.js process with the workflow. Both sync their logs to one disk, and keep each run with its steps. ${roundsText(options)}`,
      ],
    }
  } finally {
    for (const side of sides) await side.stop()
  }
}

async function ourServers(): Promise<HttpServers> {
  const engine = await engineTable.file.start()
  const port = String((await reservePorts(1))[0])
  return {
    address: `127.0.0.1:${port}`,
    processes: [new ServerProcess(process.execPath, [host, engine.url, port])],
    cleanUp: () => engine.stop(),
  }
}

import { engineTable } from '../../engines/engine-table.ts'
import { Fleet } from '../../fleet/fleet.ts'
import { type Comparison, type Featured, type Headline, type Rounds, withRounds } from '../headline.ts'
import {
  allDemands,
  compareThroughput,
  defaultRounds,
  fleetText,
  roundsText,
  type Throughput,
} from '../throughput.ts'

const featured: Featured = {
  what: { en: 'three-step runs on PostgreSQL', zh: 'PostgreSQL 上的三步工作流' },
  rival: { en: 'DBOS', zh: 'DBOS' },
  demands: allDemands,
  mustMatchRival: true,
}

export const workflowsHeadline: Headline = {
  title: { en: 'Workflows', zh: '工作流' },
  featured: [featured],
  minutes: 2,
  ...withRounds(defaultRounds, measureWorkflows),
}

async function measureWorkflows(options: Rounds): Promise<Comparison> {
  const engine = await engineTable.postgres.start()
  const [ours, theirs] = [new Fleet('workflow', engine.url), new Fleet('DBOS', engine.url)]
  try {
    const sides = { ours: runsOf(ours), theirs: runsOf(theirs) }
    return {
      summary: 'workflows completed per second, each with three empty steps',
      rivals: [featured.rival.en],
      rows: await compareThroughput(featured, sides, options),
      method: [
        `Both use ${engine.description}. Althing's runs are in tables. DBOS has 20 connections in each process and runs each workflow in its caller, without a queue. ${roundsText(options)}`,
        fleetText(options),
      ],
    }
  } finally {
    ours.kill()
    theirs.kill()
    await engine.stop()
  }
}

function runsOf(fleet: Fleet): Throughput {
  return async (callers, seconds, processes) => {
    await fleet.growTo(processes)
    return (await fleet.run({ clients: callers / processes, warmupMs: 0, measuredMs: 1_000 * seconds })).rate
  }
}

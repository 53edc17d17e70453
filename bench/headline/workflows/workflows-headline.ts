import { open } from 'althing'
import { engineTable } from '../../engines/engine-table.ts'
import { openThreeSteps } from '../../workflows/three-steps.ts'
import { type Comparison, type Featured, type Headline, type Rounds, withRounds } from '../headline.ts'
import { closedLoop, compareThroughput, defaultRounds, roundsText } from '../throughput.ts'

const featured: Featured = {
  what: { en: 'three-step runs on PostgreSQL', zh: 'PostgreSQL 上的三步工作流' },
  rival: { en: 'DBOS', zh: 'DBOS' },
  mustMatchRival: true,
}

export const workflowsHeadline: Headline = {
  title: { en: 'Workflows', zh: '工作流' },
  featured: [featured],
  minutes: 2.3,
  ...withRounds(defaultRounds, measureWorkflows),
}

async function measureWorkflows(options: Rounds): Promise<Comparison> {
  const engine = await engineTable.postgres.start()
  try {
    await using althing = await open(engine.url)
    await using workflows = await openThreeSteps(althing, engine.url)
    const sides = { ours: closedLoop(workflows.ours), theirs: closedLoop(workflows.peer) }
    return {
      summary: 'workflows completed per second, each with three empty steps',
      rivals: [featured.rival.en],
      rows: await compareThroughput(featured, sides, options),
      method: [
        `Both use ${engine.description}. DBOS has 20 connections and runs each workflow in its caller, without a queue. ${roundsText(options)}`,
      ],
    }
  } finally {
    await engine.stop()
  }
}

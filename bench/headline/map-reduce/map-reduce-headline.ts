import { statSync } from 'node:fs'
import { cores, type Job, Runs } from '../../map-reduce/runs.ts'
import { type Comparison, count, type Headline, rowsOf, seconds, withoutOptions } from '../headline.ts'

const jobs = ['wordCount', 'join'] as const
const titles = { wordCount: 'word count', join: 'join' }
const rivals = ['by hand', 'awk'] as const
const names = { 'by hand': 'one Node.js process', awk: 'awk' }

export const mapReduceHeadline: Headline = {
  title: { en: 'Map-reduce', zh: 'MapReduce' },
  minutes: 2.5,
  options: 'needs a text file in ALTHING_BENCH_TEXT; bench/README.md names one',
  prepare: withoutOptions(measureMapReduce),
}

async function measureMapReduce(): Promise<Comparison> {
  const runs = new Runs()
  for (const job of jobs) await runs.peers(job, rivals)
  await runs.withWorkers(cores, async (pool) => {
    for (const job of jobs) await runs.ours('Althing', pool, job, runs.inputs[job])
  })
  const mebibytes = (bytes: number): string => `${count(bytes / 1024 ** 2)} MiB`
  const time = (job: Job, side: string): string => seconds(1_000 * runs.of(job, side).seconds)
  const memory = (job: Job, side: string): string => mebibytes(runs.of(job, side).memory)
  const row = rowsOf<string>(rivals, 'Althing')
  return {
    summary: `a word count over ${mebibytes(statSync(runs.inputs.wordCount[0]).size)} of text, and a join of 2 million users with 6 million orders`,
    rivals: rivals.map((side) => names[side]),
    rows: jobs.flatMap((job) => [
      row(titles[job], (side) => time(job, side)),
      row('  peak memory', (side) => memory(job, side)),
    ]),
    method: [
      `Althing runs ${cores} workers of one core each. The rivals keep all keys in one in-memory hash table, and do not survive a crash. Each job runs once, and all outputs must be equal. \`ALTHING_BENCH_TEXT\` names [the text](../bench/README.md).`,
      'Memory is the anonymous resident memory of all processes together. For Althing, these are the workers, their tasks, the store node and the client.',
    ],
  }
}

import { type Difference, type DifferenceRow, differences } from '../../src/core/contracts/differences.ts'
import { needsSetting } from './compatibility.ts'

/** A later row says what holds instead. */
const replaced: readonly string[] = ['max-outage', 'step-retries', 'race-losers'] satisfies Difference[]

const topics = {
  Workflows: ['workflows'],
  'Queues and cron': ['queues', 'cron'],
  Actors: ['actors'],
  Resilience: ['resilience'],
  Gateway: ['gateway', 'discovery', 'calls'],
}

/** What the newest setting selects, by topic and without its history. */
export function defaultsReference(): string {
  const sections = new Map<string, string[]>(
    ['Every program', 'Several kinds of work', ...Object.keys(topics), 'Other blocks'].map((title) => [
      title,
      [],
    ]),
  )
  for (const [name, row] of Object.entries<DifferenceRow>(differences))
    if (needsSetting(row) && !replaced.includes(name)) sections.get(topicOf(row))?.push(`- ${row.after}`)
  return Array.from(sections, ([title, lines]) => `## ${title}\n\n${lines.join('\n')}`).join('\n\n')
}

function topicOf({ blocks }: DifferenceRow): string {
  if (blocks === undefined) return 'Every program'
  const [topic] = Object.entries(topics).find(([, own]) => blocks.every((each) => own.includes(each))) ?? []
  return topic ?? (blocks.length > 1 ? 'Several kinds of work' : 'Other blocks')
}

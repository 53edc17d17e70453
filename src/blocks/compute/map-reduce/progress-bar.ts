import type { StageProgress } from '../records.ts'

const width = 20

/** One line for a terminal: `map [##########----------] 8/16, reduce [--------------------] 0/0`. */
export function progressBar(stages: readonly StageProgress[]): string {
  const bars = stages.map(({ name, done, tasks, local }) => {
    const filled = '#'.repeat(tasks === 0 ? 0 : Math.floor((width * done) / tasks))
    return `${name} [${filled.padEnd(width, '-')}] ${done}/${tasks}${local === undefined ? '' : ` (${local} local)`}`
  })
  return bars.join(', ')
}

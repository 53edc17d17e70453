import { dueSteps, type UpgradeOptions } from '../migration/upgrade-store.ts'
import { type Finding, ok, warning } from '../../server/diagnosis/finding.ts'

/** Suggests `althing upgrade`. An older format is no risk, so this never changes the exit code of `doctor`. */
export async function formatLevelFindings(
  parts: Pick<UpgradeOptions, 'store' | 'world'>,
): Promise<Finding[]> {
  const { level, isMoving, due } = await dueSteps(parts)
  const [next] = due
  if (next === undefined) return []
  const { items, place } = next.step
  const about = { subject: 'format level', command: 'althing upgrade' }
  if (isMoving) {
    const message = `the upgrade to format level ${level} has not finished; ${items} left to move: ${await next.change.count()}`
    const advice = 'unless it is still running, run it again'
    return [warning('store', message, advice, { ...about, isAdvisory: true })]
  }
  const advice = `once no older release uses this store, \`althing upgrade\` moves its ${items} to ${place}. Try it with --dry-run`
  return [{ ...ok('store', `the store has format level ${level}`, about), advice }]
}

import type { BlocksStatus } from '../../api/types.ts'
import { consensusOf } from '../../live/cluster-health.ts'
import { snapshot } from '../../live/live-state.ts'
import { count, duration, size } from '../topics/figures.ts'
import { t } from './text.ts'
import type { Trouble } from './troubles.ts'

function hasFixedMembers(): boolean {
  const cluster = snapshot.value?.cluster
  return cluster !== undefined && consensusOf(cluster)?.capabilities.reconfiguration === false
}

export function wordsOf(
  trouble: Trouble,
  { settings, unreadable }: BlocksStatus,
): [what: string, advice: string, command?: string] {
  if (trouble.kind === 'failing') return [t('what.failing', { problem: trouble.problem }), t('do.failing')]
  if ('why' in trouble)
    return [t(`what.${trouble.kind}`, { blocks: count(trouble.blocks) }), t(`do.${trouble.why}`)]
  const { id: node, silentForMs = 0, usedBytes, freeBytes } = trouble.node
  const values = {
    node,
    time: duration(silentForMs),
    left: duration(settings.deadAfterMs - silentForMs),
    used: size(usedBytes),
    free: size(freeBytes),
  }
  // Its disk may have the last copy.
  if (trouble.kind === 'dead' && unreadable > 0 && usedBytes > 0)
    return [t('what.dead', values), t('do.keep')]
  if (trouble.kind === 'dead' && hasFixedMembers()) return [t('what.dead', values), t('do.deadFixed')]
  const command = trouble.kind === 'dead' ? `npx althing member replace ${node}` : undefined
  return [t(`what.${trouble.kind}`, values), t(`do.${trouble.kind}`, values), command]
}

import type { Explanation, Wait } from '../../api/types.ts'
import { formatLatency, formatPercent } from '../../text/format.ts'
import { locale } from '../../text/language.ts'
import { t } from './text.ts'

/** What was waited for, and who caused it. */
export function waitText({ kind, subject, by }: Pick<Wait, 'kind' | 'subject' | 'by'>): string {
  return t(kind === 'lock' && by === '' ? 'wait.lockAlone' : `wait.${kind}`, { subject, by: by || subject })
}

export function sentenceOf({ sentence, waits, totalMs }: Explanation): string {
  const [longest] = waits
  if (longest === undefined) return sentence
  return t('sentence', {
    sentence,
    ms: formatLatency(longest.ms, locale.value),
    total: formatLatency(totalMs, locale.value),
    share: formatPercent(longest.ms / Math.max(longest.ms, totalMs), locale.value),
    cause: waitText(longest),
  })
}

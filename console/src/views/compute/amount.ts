import type { ResourceName } from '../../../../src/blocks/compute/resources.ts'
import { formatBytes } from '../../text/format.ts'
import { locale } from '../../text/language.ts'
import { t } from './text.ts'

export function amount(name: ResourceName, value: number): string {
  if (name === 'cpu') return t('cores', { count: String(value / 1_000) })
  return `${formatBytes(value, locale.value)}${name === 'network' ? '/s' : ''}`
}

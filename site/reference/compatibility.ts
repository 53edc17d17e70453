import { isAtLeast, releases } from '../../src/core/contracts/compatibility.ts'
import { type DifferenceRow, differences } from '../../src/core/contracts/differences.ts'

/** What each setting selects, and then what the older settings restore. The newest release comes first. */
export function compatibilityReference(): string {
  const rows = Object.values<DifferenceRow>(differences)
  const selected = releases.map((release) => {
    const own = rows.filter((row) => row.since === release && needsSetting(row))
    return section(`Defaults of ${release}`, ['before', `with \`'${release}'\``], own)
  })
  const restored = releases.map((release, i) => {
    const own = rows.filter((row) => row.since === releases[i + 1] && !needsSetting(row))
    return section(`Behaviour that \`'${release}'\` restores`, [`with \`'${release}'\``, 'default'], own)
  })
  return [...selected.toReversed(), ...restored.toReversed()].flat().join('\n\n')
}

/** Without a setting, a program behaves as in 0.4. */
export function needsSetting({ since, isDefault }: DifferenceRow): boolean {
  return isAtLeast(since, '0.5') && !isDefault
}

function section(title: string, heads: readonly string[], rows: readonly DifferenceRow[]): string[] {
  if (rows.length === 0) return []
  const lines = [
    ['blocks', ...heads],
    ['---', '---', '---'],
  ].concat(rows.map(({ blocks, before, after }) => [blocks?.join(', ') ?? 'all', before, after]))
  // The oldest rows name no blocks.
  const first = rows.some(({ blocks }) => blocks !== undefined) ? 0 : 1
  return [`## ${title}`, lines.map((cells) => `| ${cells.slice(first).join(' | ')} |`).join('\n')]
}

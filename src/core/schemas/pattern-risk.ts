/**
 * Whether a regular expression repeats a group that itself repeats or branches. Matching it can take exponential
 * time, so a schema's author could block the process. Some harmless patterns are flagged too.
 */
export function isRiskyPattern(pattern: string): boolean {
  // The open groups. A group is varied if it contains an alternative or a repetition.
  const groups: { isVaried: boolean }[] = []
  let inClass = false
  for (let i = 0; i < pattern.length; i++) {
    const char = pattern[i]
    if (char === '\\') i++
    else if (inClass) inClass = char !== ']'
    else if (char === '[') inClass = true
    else if (char === '(') groups.push({ isVaried: false })
    else if (char === ')') {
      const group = groups.pop()
      const isRepeated = isUnbounded(pattern, i + 1)
      if (isRepeated && group?.isVaried === true) return true
      const outer = groups.at(-1)
      if (outer !== undefined && (isRepeated || group?.isVaried === true)) outer.isVaried = true
    } else if (char === '|' || isUnbounded(pattern, i)) {
      const group = groups.at(-1)
      if (group !== undefined) group.isVaried = true
    }
  }
  return false
}

function isUnbounded(pattern: string, at: number): boolean {
  return /^(?:[*+]|\{\d+,\d*\})/.test(pattern.slice(at, at + 16))
}

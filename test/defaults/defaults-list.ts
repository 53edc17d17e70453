/** Comparisons and sums use these for an absent value. Beside a real default they would only add noise. */
const neutral = new Set(['0', '-1', 'Infinity'])

export class DefaultsList {
  /** The areas, by option and value. */
  readonly #found = new Map<string, Map<string, Set<string>>>()

  declare(name: string): Map<string, Set<string>> {
    const values = this.#found.get(name) ?? new Map<string, Set<string>>()
    this.#found.set(name, values)
    return values
  }

  add(name: string, text: string, area: string): void {
    const values = this.declare(name)
    values.set(text, (values.get(text) ?? new Set<string>()).add(area))
  }

  /** An option with several defaults gets a line for each, which says where it applies. */
  lines(): string[] {
    return [...this.#found]
      .flatMap(([name, values]) => {
        if (values.size === 0) return [name]
        const real = [...values].filter(([text]) => !neutral.has(text))
        const shown = real.length > 0 ? real : [...values]
        const where = (areas: Set<string>) => (shown.length > 1 ? ` in ${[...areas].sort().join(', ')}` : '')
        return shown.map(([text, areas]) => `${name} = ${text}${where(areas)}`)
      })
      .sort()
  }
}

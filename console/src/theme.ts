import { signal } from '@preact/signals'
import { remember, remembered } from './remembered.ts'

export type Theme = 'light' | 'dark'

export const theme = signal<Theme>('light')

/** What was chosen before, else what the system prefers, also when that changes. */
export function startTheme(): void {
  const system = matchMedia('(prefers-color-scheme: dark)')
  const resolve = (): Theme => {
    const chosen = remembered('theme')
    if (chosen === 'light' || chosen === 'dark') return chosen
    return system.matches ? 'dark' : 'light'
  }
  theme.value = resolve()
  system.addEventListener('change', () => {
    theme.value = resolve()
  })
  theme.subscribe((chosen) => {
    document.documentElement.dataset['theme'] = chosen
  })
}

export function chooseTheme(chosen: Theme): void {
  theme.value = chosen
  remember('theme', chosen)
}

// The pages of the manual that have a role, and where translations are. Paths always use `/`, and have no leading one.

export const languages = ['en', 'zh-CN'] as const
export type Language = (typeof languages)[number]

export const introduction = 'README.md'
export const contents = 'docs/README.md'
/** Holds a generated page for each import path. */
export const apiFolder = 'docs/reference/api/'

/** Where the Chinese version of a page is, if it can have one. */
export function translationOf(file: string): string | undefined {
  if (file === introduction) return 'README.zh-CN.md'
  return file.startsWith('docs/') ? `docs/zh-CN/${file.slice('docs/'.length)}` : undefined
}

export function originalOf(file: string): string {
  return file === 'README.zh-CN.md' ? introduction : file.replace(/^docs\/zh-CN\//, 'docs/')
}

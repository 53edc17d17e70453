// The local search. VitePress sends these functions to the browser as text, so they can use no outer name.
import type { DefaultTheme } from 'vitepress'

export const searchOptions: DefaultTheme.LocalSearchOptions = {
  detailedView: true,
  miniSearch: {
    options: {
      // The address is indexed too, so that English names find a translated page. VitePress's types omit this option.
      ...{ fields: ['title', 'titles', 'text', 'id'] },
      // Chinese has no spaces, so a dictionary finds its words. Variables and error codes stay whole.
      tokenize: (text) => {
        const chinese = text.match(/\p{Script=Han}+/gu)?.join(' ')
        const segments = chinese ? new Intl.Segmenter('zh', { granularity: 'word' }).segment(chinese) : []
        return [
          ...(text.match(/\w+/g) ?? []),
          ...(text.match(/\b\w+(-\w+)+/g) ?? []),
          ...[...segments].filter(({ isWordLike }) => isWordLike).map(({ segment }) => segment),
        ]
      },
      // Drops fillers, and makes "retries" meet "retry".
      processTerm: (word) =>
        /^(a|an|the|how|do|i|my|to|of|from|in|on|for|with|is|and)$/i.test(word)
          ? null
          : word.toLowerCase().replace(/(?<=[a-z]{3})(ie[sd]|ing|e[sd]|[ey]|(?<!s)s)$/, ''),
    },
    searchOptions: {
      combineWith: 'AND',
      fuzzy: (term) => term.length > 4 && 0.2,
      boost: { title: 6, id: 3, titles: 2, text: 1 },
      // Guides rank first, except for the names of variables and metrics.
      boostDocument: (address: string, term, section) => {
        if (/\/reference\/(?!api\/)/.test(address)) return term.includes('_') ? 4 : 0.5
        if (!/\/(start|guides|operations|engines)\//.test(address)) return 0.2
        const isTopOfPage = (section?.['titles'] as string[] | undefined)?.length === 0
        return isTopOfPage ? 2 : 1
      },
    },
  },
  async _render(markdown, env, md) {
    // With signatures and comments, the API would be most of the index.
    const text = env.relativePath.startsWith('reference/api/')
      ? (markdown.match(/^#+ .*|(?<=^- \*\*)[\w ]+/gm) ?? []).join('\n')
      : markdown
    const searchEnv = { ...env, isForSearch: true }
    const html = await md.renderAsync(text, searchEnv)
    return searchEnv.frontmatter?.['search'] === false ? '' : html
  },
}

// Makes VitePress read a page as GitHub does, so that the manual needs no escaping.
import type { MarkdownOptions, MarkdownRenderer } from 'vitepress'

/** What the plugins know of a page. `Pages` writes the frontmatter. */
interface PageEnv {
  readonly relativePath?: string
  readonly isForSearch?: boolean
  readonly frontmatter?: { readonly textLanguage?: string; readonly anchors?: readonly string[] }
}

export function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N}\s_-]/gu, '')
    .trim()
    .replaceAll(/\s/g, '-')
}

export const markdownOptions: MarkdownOptions = {
  html: false,
  attrs: false,
  emoji: false,
  snippet: false,
  toc: false,
  eagerFrontmatterInterpolation: false,
  anchor: { slugify: anchorOf },
  languageAlias: { conf: 'ini' },
  // Highlighting is slow, and most code is shown in both languages.
  shikiSetup(shiki) {
    const highlight = shiki.codeToHtml.bind(shiki)
    const known = new Map<string, string>()
    shiki.codeToHtml = (code, options) =>
      known.getOrInsertComputed(`${options.lang}\n${code}`, () => highlight(code, options))
  },
  config: (md) => void md.use(plainText).use(sharedAnchors).use(codeBlocks),
}

/** Keeps Vue from evaluating `{{ }}`. */
function plainText(md: MarkdownRenderer): void {
  md.core.ruler.push('plain_text', ({ tokens, env, Token }) => {
    if (tokens[0]?.type === 'inline') return
    const opening = new Token('text_open', 'div', 1)
    opening.attrSet('v-pre', '')
    const language = (env as PageEnv).frontmatter?.textLanguage
    if (language !== undefined) opening.attrSet('lang', language)
    tokens.unshift(opening)
    tokens.push(new Token('text_close', 'div', -1))
  })
}

/** A translation takes the anchors of its original, so the language switch keeps the section. Its own anchors work too. */
function sharedAnchors(md: MarkdownRenderer): void {
  md.core.ruler.before('anchor', 'shared_anchors', ({ tokens, env, Token }) => {
    const anchors = [...((env as PageEnv).frontmatter?.anchors ?? [])]
    for (const [index, token] of tokens.entries()) {
      const anchor = token.type === 'heading_open' ? anchors.shift() : undefined
      if (anchor === undefined) continue
      token.attrSet('id', anchor)
      const words = tokens[index + 1]?.children ?? []
      const own = anchorOf(words.map(({ content }) => content).join(''))
      if (own !== anchor)
        words.unshift(
          Object.assign(new Token('html_inline', '', 0), { content: `<span id="${own}"></span>` }),
        )
    }
  })
}

/** Styles indented code like fenced code, and leaves diagrams to the theme. */
function codeBlocks(md: MarkdownRenderer): void {
  const fence = md.renderer.rules.fence as NonNullable<typeof md.renderer.rules.fence>
  md.renderer.rules.code_block = md.renderer.rules.fence = (tokens, index, options, env, renderer) => {
    const token = tokens[index] as (typeof tokens)[number]
    const { isForSearch, relativePath } = env as PageEnv
    const code = md.utils.escapeHtml(token.content)
    if (token.info === 'mermaid')
      return isForSearch ? '' : `<figure data-diagram="${code}"><pre>${code}</pre></figure>`
    if (isForSearch) return code
    // Colours for the API's thousands of declarations would slow the build.
    token.info = relativePath?.startsWith('reference/api/') ? '' : token.info || languageOf(token.content)
    return fence(tokens, index, options, env, renderer)
  }
}

/** Indented code names no language. Its first word gives it away, and output gets no colours. */
function languageOf(code: string): string {
  if (/^(await|const|import|export (const|default|function)|for (await )?\(|althing\.)/.test(code))
    return 'ts'
  return /^(npx|npm|node|althing|curl|etcdctl|export|openssl|docker|helm|kubectl|sudo|cd) /.test(code)
    ? 'sh'
    : ''
}

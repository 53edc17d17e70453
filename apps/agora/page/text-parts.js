/** The rules by which the workers find tags and mentions. A test compares them. */
const marked =
  /(?<![\p{L}\p{M}\p{N}_/&#])#(?=[\p{N}_]*\p{L})([\p{L}\p{M}\p{N}_]{1,32})(?![\p{L}\p{M}\p{N}_])|(?<![\p{L}\p{N}_/@.-])@([a-zA-Z0-9][\w-]{1,31})(?![\p{L}\p{N}_-])/gu

/**
 * Cuts a post's text into plain text, tags and mentions. The parts together are the text.
 * @param {string} text
 * @returns {{ text: string, tag?: string, handle?: string }[]}
 */
export function textParts(text) {
  let end = 0
  const parts = [...text.matchAll(marked)].flatMap(({ 0: found, 1: tag, 2: handle, index }) => {
    const before = text.slice(end, index)
    end = index + found.length
    return [{ text: before }, { text: found, tag: tag && tagOf(tag), handle: handle?.toLowerCase() }]
  })
  return [...parts, { text: text.slice(end) }]
}

/** @param {string} word */
export function tagOf(word) {
  return word.normalize('NFC').toLowerCase()
}

/**
 * People get such a handle from this page. It proves nothing: a program may take one too.
 * @param {string} handle
 */
export function isPerson(handle) {
  return handle.startsWith('guest-')
}

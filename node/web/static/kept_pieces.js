// @ts-check
// What authors have entered for each photo of a form. Files cannot be kept, so it returns when the same file is chosen again.

/** @typedef {{ alt?: string, edit?: object, point?: object, facts?: object, tags?: object[], media?: string }} State */

/**
 * @param {any} piece
 * @returns {State} without what nobody has changed
 */
function stateOf({ alt, edit, point, facts, tags, savedTags = [], media }) {
  return {
    ...(alt.value !== alt.defaultValue && { alt: alt.value }),
    ...(edit && { edit }),
    ...(point && { point }),
    ...(Object.keys(facts).length && { facts }),
    ...(JSON.stringify(tags) !== JSON.stringify(savedTags) && { tags, media }),
  };
}

export class KeptPieces {
  /** @param {Record<string, State>} states of photos that have not returned yet, by their marks */
  constructor(states = {}) {
    this.states = states;
  }

  /** @param {any[]} pieces */
  of(pieces) {
    const states = pieces.map((piece) => [piece.mark, stateOf(piece)]).filter(([, state]) => Object.keys(state).length);
    return { ...this.states, ...Object.fromEntries(states) };
  }

  /** @param {any} piece */
  restore(piece) {
    const { alt = piece.alt.value, edit = piece.edit, point = piece.point, facts = piece.facts, tags = piece.tags } = this.states[piece.mark] ?? {};
    Object.assign(piece, { edit, point, facts }).alt.value = alt;
    piece.setTags(tags);
    delete this.states[piece.mark];
    if (edit) piece.showEdit().catch(() => null); // The server shows formats that this browser cannot.
    return piece;
  }
}

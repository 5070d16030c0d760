// Asks the node for something that needs a sign-in, or makes one.

// Never throws: an answer that is not `ok` has an `error`, or else a newer preview.
export async function errand(wish) {
  try {
    const answer = await fetch('errand', { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(wish) });
    return { ok: answer.ok, ...await answer.json() };
  } catch {
    return { ok: false, error: 'The node gave no answer. Look at the page before you try again.' };
  }
}

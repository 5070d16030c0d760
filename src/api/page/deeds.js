// The dialog behind each button: it shows the leader's preview, and asks.

import { errand } from './errand.js';

const [dialog, question, remark, preview, why, reason, cancel, confirm] = ['dialog', 'question', 'remark', 'preview', 'why', 'reason', 'cancel', 'confirm']
  .map((id) => document.getElementById(id));

// The deed that the dialog is about, with the confirmation of its preview. An answer for any other one comes too late.
let open = null;

function showAnswer({ question: asked, lines = [], needs_reason: needsReason = false, confirmation = null, error }, note = '') {
  remark.textContent = error ?? note;
  // After an error, a new preview must show what is true now.
  open.confirmation = confirmation;
  confirm.hidden = !confirmation;
  confirm.disabled = false;
  why.hidden = !confirmation;
  cancel.textContent = confirmation ? 'Cancel' : 'Close';
  if (error) return;
  question.textContent = asked;
  preview.replaceChildren(...lines.map((line) => Object.assign(document.createElement('li'), { textContent: line })));
  reason.required = needsReason;
  reason.placeholder = needsReason ? 'for your colleagues' : 'optional';
}

export async function begin(deed, purpose) {
  const own = { deed };
  open = own;
  reason.value = '';
  showAnswer({ question: purpose, lines: ['Asking the leader…'] });
  dialog.showModal();
  const answer = await errand({ preview: deed });
  if (open !== own) return;
  preview.replaceChildren();
  showAnswer(answer);
}

dialog.addEventListener('submit', async (event) => {
  event.preventDefault();
  const own = open;
  if (!own?.confirmation || confirm.disabled) return;
  confirm.disabled = true;
  const answer = await errand({ confirm: { ...own, reason: reason.value.trim() } });
  if (open !== own) return;
  if (answer.ok) dialog.close();
  else showAnswer(answer, 'Nothing was done, because the situation has changed. This is the new preview.');
});

cancel.addEventListener('click', () => dialog.close());
dialog.addEventListener('close', () => { open = null; });

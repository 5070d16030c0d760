// Trades the token of a link for a cookie. It waits for the button, so that a chat's preview of the link uses nothing up.

import { errand } from './errand.js';

const button = document.getElementById('sign-in');

button.addEventListener('click', async () => {
  button.disabled = true;
  const { ok, error } = await errand({ 'sign-in': location.hash.slice(1) });
  if (ok) location.replace('./');
  document.getElementById('remark').textContent = error ?? '';
  button.disabled = false;
});

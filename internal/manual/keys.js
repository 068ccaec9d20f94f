// The keys that open the search of the web page lead to the search here, too.
addEventListener("keydown", (event) => {
  const search = document.querySelector("input[type=search]");
  if (event.ctrlKey || event.metaKey ? event.key !== "k" : event.key !== "/" || event.target === search) return;
  event.preventDefault();
  search.focus();
  search.select();
});

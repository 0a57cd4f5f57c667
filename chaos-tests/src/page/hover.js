// Draws a vertical line and its time at the pointer, across the whole chart.
for (const picture of document.querySelectorAll("svg")) {
  const [line, time] = ["path", "text"].map((kind) => {
    const made = document.createElementNS("http://www.w3.org/2000/svg", kind);
    made.setAttribute("class", "here");
    return picture.appendChild(made);
  });
  const [from, to, left, right] = picture.dataset.time.split(" ").map(Number);
  picture.addEventListener("pointermove", (event) => {
    const x = Math.min(Math.max(event.clientX - picture.getBoundingClientRect().left, left), right);
    line.setAttribute("d", `M${x} 16V${picture.viewBox.baseVal.height}`);
    time.setAttribute("x", x + 4);
    time.setAttribute("y", 24);
    time.textContent = `${(from + ((x - left) / (right - left)) * (to - from)).toFixed(2)} s`;
  });
}
